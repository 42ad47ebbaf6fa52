package config

import (
	"net"
	"time"
)

// HTTPAPI holds the settings of the REST proxy, the schema registry and the console.
type HTTPAPI struct {
	Enabled      bool     // http.api.enable, with auto resolved
	Explicit     bool     // http.api.enable is true, so the API is not meant for this machine only
	Hosts        []string // http.api.hosts
	MaxBodyBytes int64    // http.api.max.body.bytes

	ConfluentDialect    bool          // http.api.dialect is confluent
	MaxConsumers        int           // http.api.max.consumers
	ConsumerIdleTimeout time.Duration // http.api.consumer.idle.timeout.ms
	ConsoleReadOnly     bool          // http.console.read.only
}

// fillHTTPAPI must run after HTTPListen is set. The API is off by default on a non-loopback address, because an HTTP
// listener that was opened for Prometheus must not start to serve records after an upgrade.
func (b *Broker) fillHTTPAPI() {
	enable, _ := b.value("http.api.enable")
	dialect, _ := b.value("http.api.dialect")
	hosts, _ := b.value("http.api.hosts")
	host, _, _ := net.SplitHostPort(b.HTTPListen)
	b.HTTPAPI = HTTPAPI{
		Enabled: enable.text == "true" || enable.text == "auto" && isLoopback(host), MaxBodyBytes: b.int("http.api.max.body.bytes"),
		Hosts: append([]string(nil), hosts.list...), Explicit: enable.text == "true",
		MaxConsumers: int(b.int("http.api.max.consumers")), ConsumerIdleTimeout: time.Duration(b.int("http.api.consumer.idle.timeout.ms")) * time.Millisecond,
		ConfluentDialect: dialect.text == "confluent",
		ConsoleReadOnly:  b.bool("http.console.read.only"),
	}
}
