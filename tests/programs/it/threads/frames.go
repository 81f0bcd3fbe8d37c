// Passes an atomic in a function without a frame, writes, and fails.
package main

import (
	"os"
	"sync/atomic"
)

var count atomic.Int64

//go:noinline
func leaf() { count.Add(1) }

//go:noinline
func middle() { leaf() }

func main() {
	middle()
	os.Stdout.WriteString("password=hunter2\n")
	os.Exit(1)
}
