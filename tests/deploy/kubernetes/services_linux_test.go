//go:build integration

package kubernetes

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const externalDNSAnnotation = "external-dns.alpha.kubernetes.io/hostname"

func resolvConf() []byte { return []byte("nameserver " + machineAddress(0) + "\noptions timeout:2\n") }

// serveDNS takes the place of the cluster DNS and of external-dns, for the pods and for this process.
func (c *controlPlane) serveDNS(t *testing.T) {
	t.Helper()
	node.ReplaceFile(t, "/etc/resolv.conf", string(resolvConf()))
	conn, err := net.ListenPacket("udp", machineAddress(0)+":53")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			if response, err := c.dnsResponse(m.ID, m.Questions[0]).Pack(); err == nil {
				_, _ = conn.WriteTo(response, from) // The resolver retries.
			}
		}
	}()
}

func (c *controlPlane) dnsResponse(id uint16, q dnsmessage.Question) *dnsmessage.Message {
	m := &dnsmessage.Message{Header: dnsmessage.Header{ID: id, Response: true, Authoritative: true, RecursionAvailable: true}, Questions: []dnsmessage.Question{q}}
	if q.Type != dnsmessage.TypeA {
		return m
	}
	for _, ip := range c.resolve(strings.TrimSuffix(q.Name.String(), ".")) {
		header := dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class}
		m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: [4]byte(net.ParseIP(ip).To4())}})
	}
	if len(m.Answers) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	return m
}

// resolve returns the addresses of a name. Cluster IPs are not routed here, so a Service resolves to its ready endpoints.
func (c *controlPlane) resolve(name string) (ips []string) {
	local, inCluster := strings.CutSuffix(name, ".svc.cluster.local")
	if !inCluster {
		services, _ := list[serviceObject](c, "/api/v1/services?resourceVersion=0")
		for _, s := range services {
			if s.Metadata.Annotations[externalDNSAnnotation] == name {
				return []string{machineAddress(0)}
			}
		}
		return nil
	}
	labels := strings.Split(local, ".")
	if len(labels) == 2 {
		labels = append([]string{""}, labels...)
	}
	if len(labels) != 3 {
		return nil
	}
	ips, _ = c.readyEndpoints(labels[2], labels[1], labels[0])
	return ips
}

// readyEndpoints returns the addresses and the first target port of a Service. A hostname restricts them to one pod.
func (c *controlPlane) readyEndpoints(namespace, service, hostname string) (ips []string, port int) {
	slices, _ := list[endpointSlice](c, "/apis/discovery.k8s.io/v1/namespaces/"+namespace+"/endpointslices?resourceVersion=0&labelSelector=kubernetes.io/service-name="+service)
	for _, s := range slices {
		for _, e := range s.Endpoints {
			if e.Conditions.Ready && (hostname == "" || hostname == e.Hostname) {
				ips, port = append(ips, e.Addresses...), s.Ports[0].Port
			}
		}
	}
	return ips, port
}

// proxyNodePorts takes the place of kube-proxy for the Services that a namespace has now, until the test ends.
func (c *controlPlane) proxyNodePorts(t *testing.T, namespace string) {
	t.Helper()
	services, err := list[serviceObject](c, "/api/v1/namespaces/"+namespace+"/services")
	must(t, err)
	for _, s := range services {
		if s.Spec.Ports[0].NodePort == 0 {
			continue
		}
		listener, err := net.Listen("tcp", fmt.Sprintf(":%d", s.Spec.Ports[0].NodePort)) // In the test's own network namespace.
		must(t, err)
		t.Cleanup(func() { listener.Close() })
		go func() {
			for {
				client, err := listener.Accept()
				if err != nil {
					return
				}
				go c.forward(client, namespace, s.Metadata.Name)
			}
		}()
	}
}

func (c *controlPlane) forward(client net.Conn, namespace, service string) {
	defer client.Close()
	ips, port := c.readyEndpoints(namespace, service, "")
	if len(ips) == 0 {
		return
	}
	server, err := net.Dial("tcp", net.JoinHostPort(ips[0], strconv.Itoa(port)))
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}
