package usagekeeper

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const header = "barnabas-usage 1\n"

// maxFileBytes is above the JSON of the largest table.
const maxFileBytes = 1 << 30

// stored is the content of the file, which docs/internals/formats/usage.md describes.
type stored struct {
	usage.Page
	// StoppedEpoch is the broker epoch of the process, if it wrote the file at its shutdown.
	StoppedEpoch *int64 `json:"stopped_epoch,omitempty"`
}

func (k *Keeper) path() string { return filepath.Join(k.opts.Dir, "barnabas-usage") }

func (k *Keeper) read() (s stored, _ error) {
	data, err := vfs.ReadFile(k.opts.FS, k.path(), maxFileBytes)
	if err != nil {
		return s, err
	}
	data, isKnown := bytes.CutPrefix(data, []byte(header))
	if !isKnown {
		return s, errors.New("unknown format or version")
	}
	body, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(body, maxFileBytes)) // This verifies the checksum.
	}
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	return s, err
}

func (k *Keeper) load() {
	switch s, err := k.read(); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		k.opts.Log.Warn("cannot read the usage file; only the uses that other nodes know are kept", "file", k.path(), "err", err)
	default:
		k.Table.Merge(&s.Page)
		// An earlier release leaves the file alone, but stops with another epoch.
		if s.StoppedEpoch == nil || len(k.opts.CleanEpochs) > 0 && !slices.Contains(k.opts.CleanEpochs, *s.StoppedEpoch) {
			k.Table.AddGap(fmt.Sprintf("node %d may have missed uses: it crashed, or ran a release before 0.11.0", k.opts.Self), s.Time)
		}
	}
}

func (k *Keeper) save(stoppedEpoch *int64) (ok bool) {
	s := stored{k.Table.Changes(usage.Cursor{}, math.MaxInt), stoppedEpoch}
	s.Next = usage.Cursor{}
	data := bytes.NewBufferString(header)
	body := gzip.NewWriter(data)
	err := errors.Join(json.NewEncoder(body).Encode(s), body.Close())
	if err == nil {
		err = vfs.WriteFile(k.opts.FS, k.path(), data.Bytes())
	}
	if err != nil {
		k.warnings.Log("", k.opts.Now(), k.opts.Log.Warn, "cannot write the usage file", "file", k.path(), "err", err)
	}
	return err == nil
}

func (k *Keeper) removeFile() {
	if err := k.opts.FS.Remove(k.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.opts.Log.Warn("cannot remove the usage file", "file", k.path(), "err", err)
	}
}
