// Programs for the tests. The argument is the name of a function.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"
	_ "unsafe" // For go:linkname.
)

//go:linkname cputicks runtime.cputicks
func cputicks() int64

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func names() {
	for _, name := range []string{"many", "alias.other", "late"} {
		var missing *net.DNSError
		if addresses, err := net.LookupHost(name); errors.As(err, &missing) && missing.IsNotFound {
			fmt.Println("unknown")
		} else {
			fmt.Println(len(must(addresses, err)))
		}
	}
	if _, services, _ := net.LookupSRV("web", "tcp", "many"); services[0].Port != 8080 {
		panic(services)
	}
	listener := must(net.Listen("tcp", ":80"))
	must(net.Dial("tcp", "10.1.0.1:80"))
	must(listener.Accept())
	time.Sleep(time.Minute)
	fmt.Print(must(bufio.NewReader(must(net.Dial("tcp", "late:8080"))).ReadString('\n')))
	fmt.Println(strings.TrimSuffix(must(net.LookupAddr("10.2.0.1"))[0], "."))
}

// spin waits in a loop for a goroutine that sleeps: without any call, with readings of the clock, and in a select.
func spin() {
	closed, never := make(chan bool), make(chan bool)
	close(closed)
	choose := func() {
		select {
		case <-closed:
		case <-never:
		}
	}
	for _, step := range []func(){func() {}, runtime.Gosched, choose} {
		var isDone atomic.Bool
		time.AfterFunc(30*time.Millisecond, func() { isDone.Store(true) })
		for !isDone.Load() {
			step()
		}
		time.Sleep(time.Minute)
		fmt.Println(time.Now().UnixMicro(), rand.Int())
	}
}

var counter atomic.Int64

//go:noinline
func store(value int64) {
	runtime.KeepAlive(fmt.Sprint(value))
	counter.Store(value)
}

// race counts in two goroutines, which are right only if neither is stopped between its load and its store.
func race() {
	done := make(chan bool)
	for range 2 {
		go func() {
			for range 50 {
				store(counter.Load() + 1)
				time.Sleep(time.Millisecond)
			}
			done <- true
		}()
	}
	<-done
	<-done
	fmt.Println("counted", counter.Load())
}

//go:noinline
func small(depth, a, b, c, d, e int, scale float64) float64 {
	if depth == 0 {
		return scale
	}
	return large(depth-1, b, c, d, e, a+1, scale*1.001) + float64(a)
}

//go:noinline
func large(depth, a, b, c, d, e int, scale float64) float64 {
	var frame [200]int
	frame[a%len(frame)] = e
	runtime.KeepAlive(make([]byte, 4096+a))
	return small(depth, b, c, d, e, (a+frame[b%len(frame)])%1000, scale) + float64(frame[c%len(frame)])
}

// frames recurses through small and large frames, while another goroutine starts the collector again and again.
func frames() {
	go func() {
		for {
			runtime.GC()
			time.Sleep(20 * time.Millisecond)
		}
	}()
	fmt.Println(small(2000, 1, 2, 3, 4, 5, 0.5))
}

//go:noinline
func tick() {
	store(counter.Load() + 1)
}

func ticker() {
	go func() {
		for range time.Tick(time.Second) {
			tick()
		}
	}()
	time.Sleep(4500 * time.Millisecond)
	fmt.Println("ticked", counter.Load(), "times")
}

func endless() {
	for {
	}
}

func ticks() {
	before := cputicks()
	time.Sleep(time.Second)
	fmt.Println(before)
	fmt.Println(cputicks() - before)
}

// readings counts the readings of the wall clock that are not later than the one before, around a sleep.
func readings() {
	var last, stale int64
	for n := range 6000 {
		if n == 3000 {
			time.Sleep(time.Millisecond)
		}
		now := time.Now().UnixNano()
		if now <= last {
			stale++
		}
		last = now
	}
	fmt.Println(stale, "stale")
}

func main() {
	map[string]func(){
		"names": names, "spin": spin, "endless": endless, "ticks": ticks,
		"race": race, "frames": frames, "ticker": ticker, "readings": readings,
		"sleep": func() { time.Sleep(time.Hour) },
	}[os.Args[1]]()
}
