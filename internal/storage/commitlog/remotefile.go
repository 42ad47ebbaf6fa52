package commitlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// RemoteFile holds the [Remote] of a tiered log. docs/formats/log-directory.md specifies it.
const RemoteFile = "barnabas-remote"

// remoteRecord is the content of RemoteFile. Its field names are part of the format.
type remoteRecord struct {
	Remote
	// Restarting is set while the log is being restarted at End with the snapshot in Producers.
	Restarting bool   `json:",omitempty"`
	Producers  []byte `json:",omitempty"`
}

func remoteFileHeader(body []byte) []byte {
	return fmt.Appendf(nil, "0 %08x", crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
}

func (l *Log) writeRemoteFile(r remoteRecord) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return vfs.WriteFile(l.fs, filepath.Join(l.dir, RemoteFile), fmt.Appendf(nil, "%s\n%s", remoteFileHeader(body), body))
}

func parseRemoteFile(b []byte) (r remoteRecord, err error) {
	header, body, _ := bytes.Cut(b, []byte("\n"))
	if !bytes.Equal(header, remoteFileHeader(body)) {
		return r, errors.New("wrong checksum or unsupported version")
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return r, err
	}
	return r, r.validate()
}

func (r *Remote) validate() error {
	ok := !r.StorageID.IsZero() && r.Start >= 0 && r.End >= 0
	for i, e := range r.Epochs {
		ok = ok && e.Epoch >= 0 && (i == 0 || e.Epoch > r.Epochs[i-1].Epoch && e.Start > r.Epochs[i-1].Start)
	}
	if !ok {
		return errors.New("invalid remote range")
	}
	return nil
}

// openTiered opens a log that has a RemoteFile.
func (l *Log) openTiered(ls dirListing) error {
	b, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, RemoteFile), 2*maxSnapshot)
	if err != nil {
		return err
	}
	r, err := parseRemoteFile(b)
	if err != nil {
		return fmt.Errorf("%s: damaged: move the partition's directory away, so that the replica is rebuilt: %w", RemoteFile, err)
	}
	// Missing first segments were evicted if they are uploaded, and deleted if they are below the stored log start offset.
	// Any others are lost, even without other replicas: taking them for deleted would delete all remote records too.
	gone := max(r.Start, r.End)
	if l.opts.Replicated = len(ls.logs) > 0 && ls.logs[0] > gone; l.opts.Replicated {
		l.storedStart = max(l.storedStart, gone)
	}
	uploaded := r.End
	if r.End <= r.Start { // The end of an empty range may lie inside a batch, where no segment can begin.
		uploaded = 0
	}
	if err := l.openListed(ls, false, uploaded); err != nil {
		return err
	}
	if r.Restarting {
		l.recoveryPoint, l.trustedEnd = RecoveryPoint{Producers: true}, r.End
		return l.finishRestartAbove(r.Remote, r.Producers)
	}
	// The file may have a later log start offset than the recovery point.
	l.mu.remote, l.mu.start = &r.Remote, max(l.mu.start, min(r.Start, l.mu.end))
	return l.trimRemote()
}
