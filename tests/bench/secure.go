package main

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/tests/harness/crowd"
	"github.com/barnabas-log/barnabas/tests/harness/process"
	"github.com/barnabas-log/barnabas/wire"
)

// secureBroker is one broker process with a plaintext, a TLS and a SASL listener.
type secureBroker struct{ plain, encrypted, sasl *broker }

// compareSecure measures the broker's cost of TLS and SASL authentication against the same load without them.
func compareSecure() error {
	file := filepath.Join(*dir, "broker.pem")
	if err := writeCertificate(file); err != nil {
		return err
	}
	cipher, err := goCipherCost()
	if err != nil {
		return err
	}
	openssl, err := opensslSpeed()
	if err != nil {
		return err
	}
	fmt.Printf("AES-128-GCM alone: %.3f CPU-s/GB by openssl speed, %.3f in Go\n", openssl, cipher)
	ours, err := startSecureBroker(file, *program)
	if err != nil {
		return err
	}
	defer ours.plain.close()
	brokers := []secureBroker{ours}
	if *withKafka {
		theirs, err := startSecureBroker(file, "")
		if err != nil {
			return err
		}
		defer theirs.plain.close()
		for _, verb := range []string{"produce", "consume"} { // Warm-up.
			if _, err := theirs.encrypted.measure(load{args: []string{verb, "--tls", "--ca", file}, bytes: 2e9}); err != nil {
				return err
			}
		}
		brokers = append(brokers, theirs)
	}
	for _, l := range loads() {
		if l.name != "produce, 1 KiB, 1 partition" && l.name != "fetch, 1 KiB, 1 partitions" || !strings.Contains(l.name, *only) {
			continue
		}
		fmt.Println(l.name)
		secret := l
		secret.args = append(slices.Clone(l.args), "--tls", "--ca", file)
		var first row
		for _, b := range brokers {
			without, err := b.plain.median(l)
			if err != nil {
				return err
			}
			with, err := b.encrypted.median(secret)
			if err != nil {
				return err
			}
			fmt.Printf("  %-9s plain %.3f, TLS %.3f CPU-s/GB at %.0f MB/s: %.2f × plain and openssl together (%.2f × with Go's AES)", b.plain.name,
				without.BrokerCPU, with.BrokerCPU, with.MBps, with.BrokerCPU/(without.BrokerCPU+openssl), with.BrokerCPU/(without.BrokerCPU+cipher))
			if b.plain.isBarnabas {
				first = with
			} else {
				fmt.Printf("   ours: %s", first.relativeTo(with))
			}
			fmt.Println()
		}
	}
	if name := "logins"; strings.Contains(name, *only) {
		fmt.Println(name)
		for _, b := range brokers {
			if err := b.measureAuthentication(); err != nil {
				return err
			}
		}
	}
	return nil
}

// median returns the median of three measurements. A load that recycles its pages is repeated without a pause: a
// virtual machine returns idle pages to its host, and getting them back costs more than the cipher.
func (b *broker) median(l load) (_ row, err error) {
	var rows [3]row
	for i := range rows {
		if i == 0 || len(l.topicConfigs) == 0 {
			time.Sleep(settleTime)
		}
		if rows[i], err = b.measure(l); err != nil {
			return row{}, err
		}
	}
	slices.SortFunc(rows[:], func(a, b row) int { return cmp.Compare(a.BrokerCPU, b.BrokerCPU) })
	return rows[1], nil
}

// startSecureBroker starts a Barnabas binary, or Kafka if binary is empty, with the certificate in file. Clients authenticate
// with SCRAM.
func startSecureBroker(file, binary string) (g secureBroker, err error) {
	var ports [4]int
	for i := range ports {
		if ports[i], err = process.FreePort(); err != nil {
			return g, err
		}
	}
	address := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	listeners := fmt.Sprintf("PLAINTEXT://%s,SSL://%s,SASL_PLAINTEXT://%s", address(0), address(1), address(2))
	settings := append([]string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + file, "sasl.enabled.mechanisms=SCRAM-SHA-256"}, benchSettings...)
	if binary != "" {
		g.plain = serve(binary, append(settings, logWarnings, "listeners="+listeners))
	} else {
		settings = append(settings, "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
			"listeners="+listeners+",CONTROLLER://"+address(3), "advertised.listeners="+listeners,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT")
		c := newCluster("")
		c.addMember(address(0), ports[0], ports[3], settings...).Again()
		g.plain = c.first()
	}
	encrypted, login := *g.plain, *g.plain
	encrypted.addr, login.addr = address(1), address(2)
	g.encrypted, g.sasl = &encrypted, &login
	return g, nil
}

// The credentials of the test user, and the authentications per second.
const (
	loginUser, loginPassword = "olga", "pawn to king four"
	loginRate                = 1000
)

// measureAuthentication prints the cost of one authentication, and the produce latency with and without loginRate
// concurrent authentications per second.
func (g secureBroker) measureAuthentication() error {
	add := exec.Command(*program, "user", "add", loginUser, "--password-stdin", "-b", g.plain.addr)
	add.Stdin, add.Stderr = strings.NewReader(loginPassword), os.Stderr
	if err := add.Run(); err != nil {
		return err
	}
	time.Sleep(settleTime)
	seconds := max(1, 8**scale)
	rest := func() error { time.Sleep(time.Duration(seconds / 2 * float64(time.Second))); return nil }
	var waits []row
	produce := func() error {
		r, err := g.plain.measure(load{ourConfig: "durability=os", args: []string{"latency", "--rate", "10000", "--seconds", fmt.Sprint(seconds)}})
		waits = append(waits, r)
		return err
	}
	if _, _, err := g.authenticateDuring(produce); err != nil { // Warm-up.
		return err
	}
	_, cost, err := g.authenticateDuring(rest)
	if err != nil {
		return err
	}
	if err := produce(); err != nil {
		return err
	}
	rate, _, err := g.authenticateDuring(produce)
	if err != nil {
		return err
	}
	fmt.Printf("  %-9s %v of the broker's CPU each: %.0f per second and core\n", g.plain.name, cost.Round(time.Microsecond), 1/cost.Seconds())
	fmt.Printf("  %-9s records alone: %s; with %.0f authentications per second: %s\n", "", waits[1].quantiles(), rate, waits[2].quantiles())
	return nil
}

// authenticateDuring connects and authenticates at loginRate while f runs. It returns the achieved rate and the
// broker's CPU time per authentication.
func (g secureBroker) authenticateDuring(f func() error) (rate float64, cost time.Duration, err error) {
	const clients = 8
	before, err := processes{g.sasl.PID()}.cpu()
	if err != nil {
		return 0, 0, err
	}
	var all sync.WaitGroup
	var count atomic.Int64
	var over atomic.Bool
	errs, began := make([]error, clients), time.Now()
	for i := range clients {
		all.Go(func() {
			for m := crowd.Scram(loginUser, loginPassword); !over.Load() && errs[i] == nil; {
				time.Sleep(time.Until(began.Add(time.Duration(count.Add(1)) * time.Second / loginRate)))
				c := conn.New(g.sasl.addr, conn.Options{SASL: m})
				_, errs[i] = c.Version(context.Background(), wire.MetadataKey)
				c.Close()
			}
		})
	}
	failed := f()
	over.Store(true)
	all.Wait()
	after, err := processes{g.sasl.PID()}.cpu()
	n := max(1, count.Load())
	return float64(n) / time.Since(began).Seconds(), (after - before) / time.Duration(n), errors.Join(append(errs, failed, err)...)
}

// opensslSpeed returns OpenSSL's cost of encrypting TLS records, in CPU-seconds per gigabyte.
func opensslSpeed() (float64, error) {
	out, err := exec.Command("openssl", "speed", "-mr", "-seconds", "2", "-bytes", "16384", "-evp", "aes-128-gcm").Output()
	if err != nil {
		return 0, fmt.Errorf("openssl speed: %w", err)
	}
	text := strings.TrimSpace(string(out)) // The output ends with +F:25:AES-128-GCM:BYTES_PER_SECOND.
	rate, err := strconv.ParseFloat(text[strings.LastIndex(text, ":")+1:], 64)
	return 1e9 / rate, err
}

// goCipherCost returns the cost of Go's AES-GCM on this machine, in CPU-seconds per gigabyte.
func goCipherCost() (float64, error) {
	block, err := aes.NewCipher(make([]byte, 16))
	if err != nil {
		return 0, err
	}
	c, err := cipher.NewGCM(block)
	if err != nil {
		return 0, err
	}
	buf, nonce := make([]byte, 16<<10, 17<<10), make([]byte, c.NonceSize())
	used, n := currentUsage(), 0
	for ; n < 4e9; n += len(buf) {
		c.Seal(buf[:0], nonce, buf, nil)
	}
	return currentUsage().since(used).cpu.Seconds() / float64(n) * 1e9, nil
}

// writeCertificate writes a key and a self-signed certificate for 127.0.0.1.
func writeCertificate(file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "bench"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	return os.WriteFile(file, text, 0o600)
}
