package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"sync"
	"time"
)

const brokenConnectionReused = "broken-connection-reused"

// servePool counts visits in Redis, through a connection pool of its own.
func servePool() {
	var store pool
	route("POST /visits", 201, func(context.Context, request) (any, error) {
		_, err := store.do("SADD visits " + rand.Text())
		return object{}, err
	})
	route("GET /visits", 200, func(context.Context, request) (any, error) {
		count, err := store.do("SCARD visits")
		return object{"count": count}, err
	})
	listen()
}

// A pool is a stack, so sequential requests use only its top connection.
type pool struct {
	mutex sync.Mutex
	idle  []net.Conn
}

// do sends an idempotent command whose reply is an integer.
func (p *pool) do(command string) (int, error) {
	if connection := p.pop(); connection != nil {
		reply, err := exchange(connection, command)
		if err == nil || bug == brokenConnectionReused {
			p.push(connection)
			return reply, err
		}
	}
	connection, err := net.DialTimeout("tcp", "store:6379", 2*time.Second)
	if err != nil {
		return 0, err
	}
	reply, err := exchange(connection, command)
	if err == nil {
		p.push(connection)
	}
	return reply, err
}

func (p *pool) pop() net.Conn {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	top := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return top
}

func (p *pool) push(connection net.Conn) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.idle = append(p.idle, connection)
}

// exchange closes the connection after an error, so that no later command gets this one's reply.
func exchange(connection net.Conn, command string) (reply int, err error) {
	connection.SetDeadline(time.Now().Add(time.Second))
	_, err = fmt.Fprintf(connection, "%s\r\n", command)
	if err == nil {
		_, err = fmt.Fscanf(bufio.NewReader(connection), ":%d\n", &reply)
	}
	if err != nil {
		connection.Close()
	}
	return reply, err
}
