package keystore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// A keystore may be a directory with these two PEM files, which is how Kubernetes mounts a TLS Secret.
const (
	directoryKey   = "tls.key"
	directoryChain = "tls.crt"
)

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// readStore returns the contents of a store. For a directory, that is the key followed by the certificates. If the
// files are renewed between the two reads, the key does not match the certificate, and the next reload fixes that.
func readStore(path string) ([]byte, error) {
	if !isDirectory(path) {
		return os.ReadFile(path)
	}
	key, keyErr := os.ReadFile(filepath.Join(path, directoryKey))
	chain, chainErr := os.ReadFile(filepath.Join(path, directoryChain))
	return slices.Concat(key, []byte("\n"), chain), errors.Join(keyErr, chainErr)
}

// watchedFile returns the file that changes when a store is renewed.
func watchedFile(path string) string {
	if isDirectory(path) {
		return filepath.Join(path, directoryChain)
	}
	return path
}
