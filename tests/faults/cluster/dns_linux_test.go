//go:build integration

package cluster

import (
	"net"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	domain = "cluster.test."
	// service is the SRV record that lists the current nodes and their ports.
	service = "_barnabas._tcp." + domain
)

// dnsServer serves records that the test can change. Each node has a name, which resolves while the node has an
// address.
type dnsServer struct {
	mu    sync.Mutex
	addrs map[string]net.IP // Keyed by host name.
}

// startDNS starts a DNS server and makes it the only resolver of this test's processes.
func startDNS(t *testing.T, address net.IP) *dnsServer {
	t.Helper()
	node.ReplaceFile(t, "/etc/resolv.conf", "nameserver "+address.String()+"\noptions timeout:1\n")
	at, err := net.ListenUDP("udp", &net.UDPAddr{IP: address, Port: 53})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { at.Close() })
	s := &dnsServer{addrs: map[string]net.IP{}}
	go s.serve(at)
	return s
}

// set sets the address of a host. Nil removes it.
func (s *dnsServer) set(host string, at net.IP) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addrs[host] = at; at == nil {
		delete(s.addrs, host)
	}
}

func (s *dnsServer) serve(at *net.UDPConn) {
	for query := make([]byte, 1500); ; {
		n, from, err := at.ReadFromUDP(query)
		if err != nil {
			return // The socket is closed.
		}
		if answer, err := s.respond(query[:n]); err == nil {
			_, _ = at.WriteToUDP(answer, from)
		}
	}
}

func (s *dnsServer) respond(query []byte) ([]byte, error) {
	var p dnsmessage.Parser
	h, err := p.Start(query)
	if err != nil {
		return nil, err
	}
	q, err := p.Question()
	if err != nil {
		return nil, err
	}
	m := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: h.ID, Response: true, Authoritative: true, RecursionDesired: h.RecursionDesired, RecursionAvailable: true},
		Questions: []dnsmessage.Question{q},
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name := strings.ToLower(q.Name.String())
	head := dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class}
	switch ip := s.addrs[name]; {
	case name == service && len(s.addrs) > 0:
		for host := range s.addrs {
			if q.Type == dnsmessage.TypeSRV {
				m.Answers = append(m.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.SRVResource{Port: nodesPort, Target: dnsmessage.MustNewName(host)}})
			}
		}
	case ip == nil:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		m.Answers = append(m.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.AResource{A: [4]byte(ip.To4())}})
	}
	return m.Pack()
}
