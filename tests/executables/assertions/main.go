// A program with assertions of the Antithesis SDK for Go. They fail if it finds the file that its argument names.
package main

import (
	"os"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
)

func main() {
	for {
		_, missing := os.Stat(os.Args[1])
		assert.Always(missing != nil, "Go has no poison", map[string]any{"file": os.Args[1]})
		assert.Sometimes(true, "Go runs", nil)
		assert.Sometimes(false, "Go wins", nil)
		if missing == nil {
			assert.Unreachable("Go is poisoned", nil)
		}
		time.Sleep(time.Second)
	}
}
