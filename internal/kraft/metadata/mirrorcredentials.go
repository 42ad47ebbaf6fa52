package metadata

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
)

const (
	plainCredentialsKey     = "credentials."
	encryptedCredentialsKey = "encrypted."
	keyIDKey                = "key"
	// credentialsPart is the size of the parts in which credentials are stored. It is below the length limit of a string in a record.
	credentialsPart = 32_000
)

// NoMirrorCredentials are the encoded settings for a source that needs neither TLS nor SASL.
const NoMirrorCredentials = "{}"

// MirrorCredentials are the stored TLS and SASL settings for a mirror's source.
type MirrorCredentials struct {
	// KeyID names the key that has encrypted Data. It is "" if Data is not encrypted.
	KeyID string
	Data  []byte
}

// AreExposed reports whether a reader of the metadata log can use the credentials.
func (c MirrorCredentials) AreExposed() bool {
	return c.KeyID == "" && len(c.Data) > 0 && string(c.Data) != NoMirrorCredentials
}

func (c MirrorCredentials) prefix() string {
	if c.KeyID == "" {
		return plainCredentialsKey
	}
	return encryptedCredentialsKey
}

// MirrorCredentials returns what is stored for a mirror.
func (i *Image) MirrorCredentials(m *Mirror) MirrorCredentials {
	values := i.Config(m.Resource())
	c := MirrorCredentials{KeyID: values[keyIDKey]}
	var text strings.Builder
	for n := 0; values[c.prefix()+strconv.Itoa(n)] != ""; n++ {
		text.WriteString(values[c.prefix()+strconv.Itoa(n)])
	}
	c.Data, _ = base64.StdEncoding.DecodeString(text.String()) // After an error the data is incomplete, and the caller fails to parse it.
	return c
}

// MirrorCredentialsRecords returns the records that replace [Image.MirrorCredentials].
func (i *Image) MirrorCredentialsRecords(m *Mirror, c MirrorCredentials) (records []Record) {
	old := i.Config(m.Resource())
	for _, prefix := range []string{plainCredentialsKey, encryptedCredentialsKey} {
		n := 0
		if prefix == c.prefix() {
			for part := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, c.Data), credentialsPart) {
				records, n = append(records, m.ValueRecord(prefix+strconv.Itoa(n), new(string(part)))), n+1
			}
		}
		for ; old[prefix+strconv.Itoa(n)] != ""; n++ {
			records = append(records, m.ValueRecord(prefix+strconv.Itoa(n), nil))
		}
	}
	if c.KeyID != "" {
		records = append(records, m.ValueRecord(keyIDKey, &c.KeyID))
	} else if old[keyIDKey] != "" {
		records = append(records, m.ValueRecord(keyIDKey, nil))
	}
	return records
}

// DropsExposedCredentials reports whether the change that has led to an image replaces or removes a mirror's
// unencrypted credentials.
func (d *Delta) DropsExposedCredentials(image *Image) bool {
	return slices.ContainsFunc(d.Configs, func(r Resource) bool {
		if r.Type != ResourceMirror {
			return false
		}
		m := &Mirror{Name: r.Name}
		before := d.From.MirrorCredentials(m)
		return before.AreExposed() && !bytes.Equal(before.Data, image.MirrorCredentials(m).Data)
	})
}
