package mesh

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	membersFileName  = "barnabas-dafka-stores"
	maxMembersBytes  = 1 << 20
	saveRetryBackoff = 10 * time.Second
)

// MembersFile keeps the stores that a store knows. Other nodes know them too, so its errors are only logged.
type MembersFile struct {
	FS  vfs.FS
	Dir string
	Log *slog.Logger

	saved   rfc46.Members
	retryAt time.Time
}

// Location returns the [rfc46.Member.Location] of the store that has this directory.
func (f *MembersFile) Location() string {
	host, hostErr := os.Hostname()
	dir, dirErr := filepath.Abs(f.Dir)
	if hostErr != nil || dirErr != nil {
		return ""
	}
	location := host + ":" + dir
	if rfc46.CheckName(location) != nil || strings.ToValidUTF8(location, "") != location {
		return fmt.Sprintf("%.32s:%x", host, sha256.Sum256([]byte(location)))
	}
	return location
}

func (f *MembersFile) path() string { return filepath.Join(f.Dir, membersFileName) }

// Load returns the saved stores.
func (f *MembersFile) Load() rfc46.Members {
	var list []rfc46.Member
	text, err := vfs.ReadFile(f.FS, f.path(), maxMembersBytes)
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.Log.Error("cannot read the list of dafka stores, learning it again from the other nodes", "file", f.path(), "err", err)
	}
	f.saved = rfc46.Members{}.Merge(list...)
	return f.saved
}

// Save writes the stores if they have changed.
func (f *MembersFile) Save(now time.Time, members rfc46.Members) {
	if slices.Equal(members, f.saved) || now.Before(f.retryAt) {
		return
	}
	text, err := json.Marshal(members)
	if err == nil {
		err = vfs.WriteFile(f.FS, f.path(), append(text, '\n'))
	}
	if err != nil {
		f.retryAt = now.Add(saveRetryBackoff)
		f.Log.Error("cannot save the list of dafka stores", "file", f.path(), "err", err)
		return
	}
	f.saved = members
}

// SetMembers passes a writer's list to the reader of its store.
func (d *FetchServer) SetMembers(members rfc46.Members) {
	d.Lock()
	defer d.Unlock()
	d.Machine.SetMembers(members)
}

// LogStalls tells the operator why a consumer or a bridge makes no progress.
func LogStalls(log *slog.Logger, stalls []rfc46.Stall) {
	for _, s := range stalls {
		log.Warn("waiting for dafka stores that may have missing records: start them, or run 'barnabas dafka remove-store ID' if they are gone; "+
			"for a running bridge, see 'barnabas cluster status'",
			"stores", s.Stores.Names(), "topic", s.Subject, "producer", s.Address, "from", s.From, "to", s.To)
	}
}
