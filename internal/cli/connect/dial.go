package connect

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

// dialNoticeDelay is how long an address may be unreachable before the user is notified.
const dialNoticeDelay = time.Second

// dialer connects to brokers and prints advice, once per address, about unreachable ones.
type dialer struct {
	bootstrap []string // Given by the user; other addresses are advertised by brokers.
	notes     io.Writer
	mu        struct {
		sync.Mutex
		failing  map[string]*time.Timer // since the first attempt, until one succeeds
		notified map[string]bool
	}
}

func newDialer(named []string, notes io.Writer) *dialer {
	d := &dialer{bootstrap: named, notes: notes}
	d.mu.failing, d.mu.notified = map[string]*time.Timer{}, map[string]bool{}
	return d
}

func (d *dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	d.mu.Lock()
	if d.mu.failing[address] == nil {
		d.mu.failing[address] = time.AfterFunc(dialNoticeDelay, func() { d.advise(address) })
	}
	d.mu.Unlock()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, &unreachableError{err, func() { d.advise(address) }}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if timer := d.mu.failing[address]; timer != nil { // Another attempt may have succeeded, too.
		timer.Stop()
		delete(d.mu.failing, address)
	}
	return c, nil
}

// advise prints advice about an address, at most once.
func (d *dialer) advise(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.notified[address] {
		return
	}
	d.mu.notified[address] = true
	if slices.Contains(d.bootstrap, address) {
		fmt.Fprintf(d.notes, "barnabas: no broker answers at %s: start one with \"barnabas serve\", or give its address with -b\n", address)
		return
	}
	fmt.Fprintf(d.notes, "barnabas: %s does not answer; a broker advertises this address (advertised.listeners): see \"barnabas doctor -b %s\"\n", address, d.bootstrap[0])
}

// unreachableError is a failure to connect. Advise tells the user what to do about it.
type unreachableError struct {
	error
	advise func()
}

func (u *unreachableError) Unwrap() error { return u.error }

// PrintAdvice prints advice, if there is any, about the error that ends the command.
func PrintAdvice(err error) {
	if u := new(unreachableError); errors.As(err, &u) {
		u.advise()
	}
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		fmt.Fprintln(os.Stderr, `barnabas: there is no such topic: "barnabas topic list" lists the topics`)
	}
}
