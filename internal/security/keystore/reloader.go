// Package keystore builds listeners' TLS configurations from the keystore and truststore formats used with Kafka:
// PEM, PKCS12 and JKS. It reloads renewed files automatically.
package keystore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
)

// checkInterval is the minimum interval between checks for changed files, which happen at handshakes.
const checkInterval = 5 * time.Second

// Reloader keeps a listener's settings up to date.
type Reloader struct {
	// renewed is called after a reload, with nil or the reason it failed.
	renewed     func(error)
	revocations atomic.Pointer[Revocations]
	// tracked maps a net.Conn to the verified chains of its peer.
	tracked syncmap.Map

	mu        sync.Mutex
	settings  *config.TLS
	current   *tls.Config
	lastCheck time.Time
	files     [3]fileState // State of the keystore, the truststore and the revocation list when they were last read.
	failed    bool         // The last reload failed.
	listErr   error        // Why the last reload has rejected the revocation file.
	// outgoing means that the node also dials peers, which are verified against roots. If roots is nil, the system's CAs
	// are used.
	outgoing bool
	roots    *x509.CertPool
}

// fileState is the file metadata used to detect a change.
type fileState struct {
	size     int64
	modified time.Time
}

// Open loads the keystore, the truststore and the revocation list.
func Open(s *config.TLS, renewed func(error)) (*Reloader, error) {
	k := &Reloader{renewed: renewed}
	return k, k.Set(s)
}

// Set applies new settings. On error the old ones stay in effect.
func (k *Reloader) Set(s *config.TLS) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.loadLocked(s)
}

func (k *Reloader) loadLocked(s *config.TLS) error {
	files := statAll(s) // Stat before reading, so that a concurrent write is noticed later.
	revocations, err := loadRevocations(s, k.revocations.Load())
	if err != nil {
		return err
	}
	if err := k.loadStoresLocked(s); err != nil {
		return err
	}
	k.revocations.Store(revocations)
	k.settings, k.files, k.failed, k.listErr, k.lastCheck = s, files, false, nil, time.Now()
	return nil
}

// reloadLocked loads the stores and the revocation list independently, so that damage to one does not hold back the other.
func (k *Reloader) reloadLocked() error {
	revocations, err := loadRevocations(k.settings, k.revocations.Load())
	k.listErr = err
	if err != nil {
		revocations = cmp.Or(k.revocations.Load(), &Revocations{unavailable: err}).withEntriesOf(revocations)
	}
	k.revocations.Store(revocations)
	return errors.Join(err, k.loadStoresLocked(k.settings))
}

// SetRevocationFile changes only ssl.crl.location. If the file cannot be loaded, the old lists apply until it can.
// If there are none, no certificate is accepted.
func (k *Reloader) SetRevocationFile(file string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if file == k.settings.CRL {
		return
	}
	s := *k.settings
	s.CRL = file
	k.settings, k.files = &s, statAll(&s)
	err := k.reloadLocked()
	k.failed = err != nil
	k.renewed(err)
}

func (k *Reloader) loadStoresLocked(s *config.TLS) error {
	c, err := load(s)
	if err != nil {
		return err
	}
	if k.current != nil { // A start only warns, because the node may be needed to serve its other listeners.
		if err := checkValidity(k.current, c); err != nil {
			return err
		}
	}
	if k.outgoing {
		roots, err := Roots(s)
		if err != nil {
			return err
		}
		k.roots = roots
	}
	// Unlike VerifyPeerCertificate, this also runs when a session is resumed.
	c.VerifyConnection = func(state tls.ConnectionState) error { return k.checkPeer(c, state.VerifiedChains) }
	k.current = c
	return nil
}

// Config returns a TLS config that picks up renewed certificates at each handshake.
func (k *Reloader) Config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return k.currentConfig(), nil }}
}

// Chains returns the certificates that the listener presents, including those of intermediate authorities.
func (k *Reloader) Chains() (all []*x509.Certificate) {
	for _, chain := range k.currentConfig().Certificates {
		for _, der := range chain.Certificate {
			if c, err := x509.ParseCertificate(der); err == nil {
				all = append(all, c)
			}
		}
	}
	return all
}

func (k *Reloader) currentConfig() *tls.Config {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.lastCheck) < checkInterval {
		return k.current
	}
	k.lastCheck = time.Now()
	files := statAll(k.settings)
	changed := files != k.files
	if !changed && !k.failed { // Retry after a failure, because fixing a file's owner or permissions does not change its fileState.
		return k.current
	}
	err := k.reloadLocked()
	k.files, k.failed = files, err != nil
	if err == nil || changed { // Report a persistent error only once.
		k.renewed(err)
	}
	return k.current
}

func statAll(s *config.TLS) [3]fileState {
	return [3]fileState{statFiles(s.Keystore), statFiles(s.Truststore), statFiles(s.CRL)}
}

func statFiles(file string) fileState {
	if file == "" {
		return fileState{}
	}
	i, err := os.Stat(watchedFile(file))
	if err != nil {
		return fileState{}
	}
	return fileState{i.Size(), i.ModTime()}
}

func load(s *config.TLS) (*tls.Config, error) {
	c := &tls.Config{DynamicRecordSizingDisabled: true} // Small TLS records would not help: responses are large, and clients do not process a partial response.
	var err error
	if c.MinVersion, c.MaxVersion, err = versions(s.Protocols); err != nil {
		return nil, err
	}
	if c.CipherSuites, err = ciphers(s.Ciphers); err != nil {
		return nil, err
	}
	text, key, err := read("ssl.keystore.location", s.Keystore, "ssl.keystore.key", s.Key+"\n"+s.Chain)
	if err != nil {
		return nil, err
	}
	if c.Certificates, err = new(reader).keys(text, s.KeystorePassword, cmp.Or(s.KeyPassword, s.KeystorePassword)); err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	switch strings.ToLower(s.ClientAuth) {
	case "required":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	default:
		return c, nil
	}
	c.ClientCAs, err = Roots(s)
	return c, err
}

// Roots returns the trusted CAs. Nil means the system's, as in Java.
func Roots(s *config.TLS) (*x509.CertPool, error) {
	if s.Truststore == "" && s.Trusted == "" {
		return nil, nil
	}
	all, err := trustedCertificates(s)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	for _, x := range all {
		roots.AddCert(x)
	}
	return roots, nil
}

func trustedCertificates(s *config.TLS) ([]*x509.Certificate, error) {
	text, key, err := read("ssl.truststore.location", s.Truststore, "ssl.truststore.certificates", s.Trusted)
	if err != nil {
		return nil, err
	}
	all, err := new(reader).trusted(text, s.TruststorePassword)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return all, nil
}

// Skipped describes the entries of the keystore and truststore that are ignored because Go cannot use them.
func Skipped(s *config.TLS) (entries []error) {
	var keys, roots reader // A store that cannot be read at all is reported by Open.
	text, keysFrom, _ := read("ssl.keystore.location", s.Keystore, "ssl.keystore.key", s.Key+"\n"+s.Chain)
	_, _ = keys.keys(text, s.KeystorePassword, cmp.Or(s.KeyPassword, s.KeystorePassword))
	for _, err := range keys.skipped {
		entries = append(entries, fmt.Errorf("%s: %w", keysFrom, err))
	}
	text, rootsFrom, _ := read("ssl.truststore.location", s.Truststore, "ssl.truststore.certificates", s.Trusted)
	_, _ = roots.trusted(text, s.TruststorePassword)
	for _, err := range roots.skipped {
		entries = append(entries, fmt.Errorf("%s: %w", rootsFrom, err))
	}
	return entries
}

// read returns the contents of file or, if it is unset, the inline text. from names the source for error messages.
func read(fileKey, file, textKey, text string) (_ []byte, from string, err error) {
	if file == "" {
		if strings.TrimSpace(text) == "" {
			return nil, "", fmt.Errorf("%s is not set", fileKey)
		}
		return []byte(text), textKey, nil
	}
	b, err := readStore(file)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", fileKey, err)
	}
	return b, fileKey + " " + file, nil
}

// versions returns the range of enabled TLS versions. It ignores TLSv1 and TLSv1.1 if a supported version is
// listed: Java disables them too, and many configurations still name them.
func versions(names []string) (least, most uint16, err error) {
	known := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}
	var all []uint16
	good := slices.ContainsFunc(names, func(n string) bool { return known[n] != 0 })
	for _, n := range names {
		if good && (n == "TLSv1" || n == "TLSv1.1") {
			continue
		}
		v, ok := known[n]
		if !ok {
			return 0, 0, fmt.Errorf("ssl.enabled.protocols: %s: want TLSv1.2, TLSv1.3 or both", n)
		}
		all = append(all, v)
	}
	if len(all) == 0 {
		return tls.VersionTLS12, tls.VersionTLS13, nil
	}
	return slices.Min(all), slices.Max(all), nil
}

// ciphers resolves cipher suite names. TLS 1.3 suites are all safe and always enabled. Java has TLS 1.2 suites that
// Go lacks or considers insecure; these are ignored if a supported one remains.
func ciphers(names []string) (ids []uint16, err error) {
	known := tls.CipherSuites()
	good := slices.ContainsFunc(known, func(c *tls.CipherSuite) bool {
		return slices.Contains(names, c.Name) && slices.Contains(c.SupportedVersions, tls.VersionTLS12)
	})
	for _, n := range names {
		i := slices.IndexFunc(known, func(c *tls.CipherSuite) bool { return c.Name == n })
		switch {
		case i >= 0:
			ids = append(ids, known[i].ID)
		case !good || !strings.Contains(n, "_WITH_") && n != "TLS_EMPTY_RENEGOTIATION_INFO_SCSV":
			return nil, errors.New("ssl.cipher.suites: " + n + " is not known, or not safe")
		}
	}
	return ids, nil
}
