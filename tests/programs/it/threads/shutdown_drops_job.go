// Submit checks that the queue is open and then sends. If Shutdown drains the queue in between,
// the job is accepted and never runs.
package main

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

var fixed = os.Getenv("FIXED") != ""

type Queue struct {
	gate   sync.RWMutex
	closed atomic.Bool
	jobs   chan func()
	done   chan struct{}
}

func (q *Queue) Submit(job func()) bool {
	if fixed {
		q.gate.RLock()
		defer q.gate.RUnlock()
	}
	if q.closed.Load() {
		return false
	}
	q.jobs <- job
	return true
}

func (q *Queue) work() {
	for job := <-q.jobs; job != nil; job = <-q.jobs {
		job()
	}
	close(q.done)
}

func (q *Queue) Shutdown() {
	q.gate.Lock()
	q.closed.Store(true)
	q.gate.Unlock()
	q.jobs <- nil // The worker ends after the jobs before this one.
	<-q.done
}

func main() {
	q := &Queue{jobs: make(chan func(), 64), done: make(chan struct{})}
	go q.work()
	var accepted, ran atomic.Int64
	var clients sync.WaitGroup
	for i := range 3 {
		clients.Go(func() {
			for q.Submit(func() { time.Sleep(2 * time.Millisecond); ran.Add(1) }) {
				accepted.Add(1)
				time.Sleep(time.Duration(31+12*i) * time.Millisecond)
			}
		})
	}
	time.Sleep(300 * time.Millisecond)
	q.Shutdown()
	clients.Wait()
	if accepted.Load() != ran.Load() {
		fmt.Printf("violation: %d jobs accepted, but %d ran\n", accepted.Load(), ran.Load())
		os.Exit(1)
	}
}
