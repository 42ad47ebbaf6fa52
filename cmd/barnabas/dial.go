package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// dialPatience is how long an address may be unreachable before the user is notified.
const dialPatience = time.Second

// dialler connects to brokers and prints advice, once per address, about unreachable ones.
type dialler struct {
	named []string // Given by the user; other addresses are advertised by brokers.
	notes io.Writer
	mu    struct {
		sync.Mutex
		failing map[string]*time.Timer // since the first attempt, until one succeeds
		told    map[string]bool
	}
}

func newDialler(named []string, notes io.Writer) *dialler {
	d := &dialler{named: named, notes: notes}
	d.mu.failing, d.mu.told = map[string]*time.Timer{}, map[string]bool{}
	return d
}

func (d *dialler) dial(ctx context.Context, address string) (net.Conn, error) {
	d.mu.Lock()
	if d.mu.failing[address] == nil {
		d.mu.failing[address] = time.AfterFunc(dialPatience, func() { d.tell(address) })
	}
	d.mu.Unlock()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, &unreachable{err, func() { d.tell(address) }}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if timer := d.mu.failing[address]; timer != nil { // Another attempt may have succeeded, too.
		timer.Stop()
		delete(d.mu.failing, address)
	}
	return c, nil
}

// tell prints advice about an address, at most once.
func (d *dialler) tell(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.told[address] {
		return
	}
	d.mu.told[address] = true
	if slices.Contains(d.named, address) {
		fmt.Fprintf(d.notes, "barnabas: no broker answers at %s: start one with \"barnabas serve\", or give its address with -b\n", address)
		return
	}
	fmt.Fprintf(d.notes, "barnabas: %s does not answer; a broker advertises this address (advertised.listeners): see \"barnabas doctor -b %s\"\n", address, d.named[0])
}

// unreachable is a failure to connect. Advise tells the user what to do about it.
type unreachable struct {
	error
	advise func()
}

func (u *unreachable) Unwrap() error { return u.error }

// advise prints advice, if there is any, about the error that ends the command.
func advise(err error) {
	if u := new(unreachable); errors.As(err, &u) {
		u.advise()
	}
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		fmt.Fprintln(os.Stderr, `barnabas: there is no such topic: "barnabas topic list" lists the topics`)
	}
}
