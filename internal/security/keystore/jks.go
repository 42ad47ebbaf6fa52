package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"unicode/utf16"

	"golang.org/x/crypto/cryptobyte"
)

// jksEntry is a private key with its certificate chain, or one trusted certificate.
type jksEntry struct {
	alias        string
	encryptedKey []byte // Nil for a trusted certificate.
	chain        [][]byte
}

// The tags of entries.
const jksPrivateKey, jksTrusted = 1, 2

var errMalformedJKS = errors.New("the JKS file is malformed")

// jksPasswords returns the encodings that a password may have in a store. Java hashes it in UTF-16. Tools written in Go, and Java
// programs that read a UTF-8 properties file, take each of its bytes for one character.
func jksPasswords(password string) [][]byte {
	var characters, widened []byte
	for _, c := range utf16.Encode([]rune(password)) {
		characters = binary.BigEndian.AppendUint16(characters, c)
	}
	for _, b := range []byte(password) {
		widened = append(widened, 0, b)
	}
	return [][]byte{characters, widened}
}

func sha1Of(parts ...[]byte) []byte {
	sum := sha1.Sum(slices.Concat(parts...))
	return sum[:]
}

// openJKS returns the entries of a JKS store by alias. Its trailing digest verifies the password and the contents. Without a
// password Java skips that check, and many Kafka truststores are used that way.
func openJKS(text []byte, password string) (entries []jksEntry, err error) {
	in := cryptobyte.String(text)
	var version, count uint32
	if !in.Skip(4) || !in.ReadUint32(&version) || version != 1 && version != 2 || !in.ReadUint32(&count) {
		return nil, errMalformedJKS
	}
	for range count {
		e, ok := readJKSEntry(&in, version)
		if !ok {
			return nil, errMalformedJKS
		}
		entries = append(entries, e)
	}
	if len(in) < sha1.Size {
		return nil, errMalformedJKS
	}
	matches := func(password []byte) bool { // The format includes this phrase in the digest.
		return bytes.HasPrefix(in, sha1Of(password, []byte("Mighty Aphrodite"), text[:len(text)-len(in)]))
	}
	if password != "" && !slices.ContainsFunc(jksPasswords(password), matches) {
		return nil, errors.New("the password is incorrect, or the JKS file is damaged")
	}
	slices.SortFunc(entries, func(a, b jksEntry) int { return strings.Compare(a.alias, b.alias) })
	return entries, nil
}

func readJKSEntry(in *cryptobyte.String, version uint32) (e jksEntry, ok bool) {
	readBytes := func(out *[]byte) bool {
		var size uint32
		return in.ReadUint32(&size) && in.ReadBytes(out, int(size))
	}
	var alias, certificateType cryptobyte.String
	tag, certificates := uint32(0), uint32(1)
	ok = in.ReadUint32(&tag) && in.ReadUint16LengthPrefixed(&alias) && in.Skip(8) && // The creation time.
		(tag == jksTrusted || tag == jksPrivateKey && readBytes(&e.encryptedKey) && in.ReadUint32(&certificates))
	for e.alias = string(alias); ok && certificates > 0; certificates-- {
		var der []byte
		ok = (version == 1 || in.ReadUint16LengthPrefixed(&certificateType)) && readBytes(&der)
		e.chain = append(e.chain, der)
	}
	return e, ok
}

// decryptJKSKey undoes Sun's key protector. Its data is a salt, the key XORed with a chain of hashes of the salt, and a hash of the key.
func decryptJKSKey(der []byte, password string) (any, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil || len(info.Data) < 2*sha1.Size {
		return nil, errMalformedJKS
	}
	end := len(info.Data) - sha1.Size
	for _, password := range jksPasswords(password) {
		key, pad := slices.Clone(info.Data[sha1.Size:end]), info.Data[:sha1.Size]
		for block := range slices.Chunk(key, sha1.Size) {
			pad = sha1Of(password, pad)
			subtle.XORBytes(block, block, pad)
		}
		if bytes.Equal(sha1Of(password, key), info.Data[end:]) {
			return x509.ParsePKCS8PrivateKey(key)
		}
	}
	return nil, errors.New("its password is incorrect (ssl.key.password)")
}

func (r *reader) keysOfJKS(text []byte, password, keyPassword string) (all []tls.Certificate, err error) {
	entries, err := openJKS(text, password)
	for _, e := range entries {
		if e.encryptedKey == nil {
			continue
		}
		if key, err := decryptJKSKey(e.encryptedKey, keyPassword); err != nil {
			r.skip("the key "+e.alias, err)
		} else {
			all = append(all, tls.Certificate{PrivateKey: key, Certificate: e.chain})
		}
	}
	return all, err
}
