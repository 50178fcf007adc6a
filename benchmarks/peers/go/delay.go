package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"time"
)

// runDelay is a TCP proxy that adds a time to each round trip, without limiting throughput. It prints its address.
func runDelay(target string, roundTrip time.Duration) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	fmt.Println(listener.Addr())
	for {
		client, err := listener.Accept()
		check(err)
		server, err := net.Dial("tcp", target)
		check(err)
		go func() {
			defer server.Close()
			io.Copy(server, client)
		}()
		go copyLate(client, server, roundTrip) // delaying one direction takes half as many timers
	}
}

func copyLate(to, from net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:size]), time.Now().Add(delay)}
		}
	}()
	defer to.Close()
	for next := range chunks {
		time.Sleep(time.Until(next.due))
		to.Write(next.data) // if the client has gone, the other direction closes the connection
	}
}
