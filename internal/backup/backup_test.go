package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func example() *Backup {
	return &Backup{
		Key: "backups/metadata/0000000001_00000000000000000042_00000000000000000000_AAAA", ClusterID: "castle", Time: 1767225600000, NodeSettings: 1,
		Records: []Record{{Value: []byte("topic")}, {Key: []byte("k"), Value: []byte{}, Timestamp: 5}},
	}
}

// The file was written by the first release with backups, and must stay readable.
func TestVersion1(t *testing.T) {
	object, err := os.ReadFile("testdata/version1")
	if err != nil {
		t.Fatal(err)
	}
	b, err := Decode(object)
	if err != nil {
		t.Fatal(err)
	}
	if secrets, err := b.Secrets.Decrypt("password"); err != nil || len(secrets) != 1 || string(secrets[0].Value) != "secret" {
		t.Errorf("the secrets are %v, %v", secrets, err)
	}
	for _, b.Secrets.Iterations = range []int{0, maxIterations + 1} {
		if _, err := b.Secrets.Decrypt("password"); !errors.Is(err, ErrCorrupt) {
			t.Errorf("with %d iterations: %v", b.Secrets.Iterations, err)
		}
	}
	if b.Secrets = nil; !cmp.Equal(b, example()) || b.Generation() != 1 {
		t.Error(cmp.Diff(example(), b))
	}
}

func TestDamageNeverChangesABackup(t *testing.T) {
	object, err := example().encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range object {
		if _, err := Decode(object[:i]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("cut at %d: %v", i, err)
		}
		damaged := slices.Clone(object)
		damaged[i] ^= 0x10
		if b, err := Decode(damaged); err == nil && !cmp.Equal(b, example()) {
			t.Errorf("a change at %d gives %+v", i, b)
		}
	}
}

// A restore passes over a corrupt backup and uses an older one, but stops at a wrong password.
func TestDamagedSignatureIsCorruptionAndNoWrongPassword(t *testing.T) {
	k, err := NewKey("password")
	if err != nil {
		t.Fatal(err)
	}
	object, _ := example().encode(k)
	start := bytes.Index(object, []byte("aes-256-gcm"))
	for i := range bytes.IndexByte(object[start:], 0) {
		damaged := slices.Clone(object)
		damaged[start+i] ^= 1
		if _, err := Decode(damaged); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a change at %d of the signature: %v", i, err)
		}
	}
}

// A writer with access to the bucket can recompute the gzip checksum, but not the signature.
func TestSignatureCoversTheWholeBackup(t *testing.T) {
	k, err := NewKey("password")
	if err != nil {
		t.Fatal(err)
	}
	object, _ := example().encode(k)
	verify := func(v *Verifier, object []byte) error {
		b, err := Decode(object)
		if err != nil {
			return err
		}
		return v.Verify(b)
	}
	right := NewVerifier("password")
	if err := verify(right, object); err != nil {
		t.Error(err)
	}
	if err := verify(NewVerifier("other"), object); !errors.Is(err, ErrPassword) {
		t.Errorf("with another password: %v", err)
	}
	header, body, _ := bytes.Cut(object, []byte("\n"))
	for _, c := range []struct {
		old, new string
		want     error
	}{
		{"dG9waWM=", "dG9waWQ=", ErrPassword},
		{"00042", "00043", ErrPassword},
		{"castle", "cattle", ErrPassword},
		{fmt.Sprintf(" %d ", iterations), " 0 ", ErrCorrupt},
		{fmt.Sprintf(" %d ", iterations), " 999999999 ", ErrCorrupt},
		{"aes-256-gcm", "none", ErrCorrupt},
	} {
		r, _ := gzip.NewReader(bytes.NewReader(body))
		text, _ := io.ReadAll(r)
		altered := bytes.NewBufferString(string(header) + "\n")
		w := gzip.NewWriter(altered)
		w.Comment = strings.Replace(r.Comment, c.old, c.new, 1)
		w.Write(bytes.Replace(text, []byte(c.old), []byte(c.new), 1))
		w.Close()
		if err := verify(right, altered.Bytes()); !errors.Is(err, c.want) {
			t.Errorf("with %q for %q: %v", c.new, c.old, err)
		}
	}
}

// FuzzDecode also compresses its input, so that it gets past the checksum.
func FuzzDecode(f *testing.F) {
	object, _ := example().encode(nil)
	f.Add(object)
	k, _ := NewKey("password")
	signed, _ := example().encode(k)
	f.Add(signed)
	f.Add([]byte(`{"key":"a","records":[{"key":"","value":null}],"secrets":{"salt":"AA==","iterations":1,"encrypted":"AAAA"}}`))
	f.Add([]byte(`{"log":{"start":1,"end":9,"chunks":[{"base":0,"end":9,"size":70,"sha256":"` + Checksum(nil) + `"}]}}`))
	f.Fuzz(func(t *testing.T, input []byte) {
		wrapped := bytes.NewBufferString("barnabas backup 1\n")
		w, _ := gzip.NewWriterLevel(wrapped, gzip.NoCompression)
		w.Write(input)
		w.Close()
		for _, object := range [][]byte{input, wrapped.Bytes()} {
			b, err := Decode(object)
			if err != nil {
				continue
			}
			if b.Secrets != nil && b.Secrets.Iterations < 10 {
				_, _ = b.Secrets.Decrypt("password")
			}
			encoded, _ := b.encode(nil)
			if again, err := Decode(encoded); err != nil || !cmp.Equal(again.Records, b.Records) {
				t.Errorf("%+v becomes %+v, %v", b, again, err)
			}
		}
	})
}
