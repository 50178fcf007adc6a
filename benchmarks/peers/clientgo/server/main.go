// Command server plays the part of an API server that has nothing to do but write: it answers lists and watches of pods
// with bytes that were made before the first request, so that what is measured is the reader.
//
//	server -template ../../pod.json -pods 20000 -events 20000
//
// It says where it is in one line of JSON on its standard output, and ends when its standard input does.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

func main() {
	template := flag.String("template", "", "the pod that all pods are made of")
	s := &server{gate: make(chan struct{}), watchers: map[*watcher]bool{}}
	s.cond.L = &s.mu
	flag.IntVar(&s.pods, "pods", 20000, "how many pods are listed")
	flag.IntVar(&s.events, "events", 20000, "how many MODIFIED events follow once the gate is open")
	flag.IntVar(&s.rate, "rate", 0, "events per second; 0 sends them as fast as they are read")
	flag.BoolVar(&s.watchList, "watch-list", false, "stream the list to those who ask for it (sendInitialEvents)")
	flag.BoolVar(&s.onePiece, "one-piece", false, "ignore the limit of a list")
	flag.DurationVar(&s.bookmark, "bookmark", time.Minute, "how often a quiet watch is sent a bookmark")
	flag.Parse()
	if err := s.run(*template); err != nil {
		fmt.Fprintln(os.Stderr, "server:", err)
		os.Exit(1)
	}
}

func (s *server) run(template string) error {
	text, err := os.ReadFile(template)
	if err != nil {
		return err
	}
	if s.pods < 1 || s.events < 0 {
		return fmt.Errorf("expected at least 1 pod and 0 events, got %d and %d", s.pods, s.events)
	}
	ready := map[string]any{}
	for _, each := range []format{jsonFormat{}, protobufFormat{}} {
		made, err := prepare(each, string(text), s.pods, s.events, s.watchList)
		if err != nil {
			return err
		}
		s.encodings = append(s.encodings, made)
		ready[each.name()] = made.listed.size
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	secure, err := listenTLS()
	if err != nil {
		return err
	}
	ready["tls"] = "https://" + secure.Addr().String()
	ready["url"] = "http://" + listener.Addr().String()
	if err := json.NewEncoder(os.Stdout).Encode(ready); err != nil {
		return err
	}
	go s.accept(listener)
	go s.accept(secure)
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
