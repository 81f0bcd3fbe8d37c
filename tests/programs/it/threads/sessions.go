// An HTTP server creates each user's session once. Without FIXED, it does not look again under the write lock.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
)

type store struct {
	sync.RWMutex
	sessions map[string]int
	created  int
}

func (s *store) session(user string) int {
	s.RLock()
	id, ok := s.sessions[user]
	s.RUnlock()
	if ok {
		return id
	}
	s.Lock()
	defer s.Unlock()
	if id, ok := s.sessions[user]; ok && os.Getenv("FIXED") != "" {
		return id
	}
	s.created++
	s.sessions[user] = s.created
	return s.created
}

func main() {
	s := &store{sessions: map[string]int{}}
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, s.session(r.URL.Path))
	})
	log.Fatal(http.ListenAndServe(":80", nil))
}
