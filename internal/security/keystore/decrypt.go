package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

// OIDs of private key encryption schemes.
const (
	oidPBES2 = "1.2.840.113549.1.5.13"
	oid3DES  = "1.2.840.113549.3.7" // A cipher of PBES2; the others are AES.
	// oidSHA13DES is PBE-SHA1-3DES, which is common with Kafka because Java long lacked PBES2 support.
	oidSHA13DES = "1.2.840.113549.1.12.1.3"
)

var errDamagedKey = errors.New("it is damaged")

// decryptKey reads an EncryptedPrivateKeyInfo (RFC 5958).
func decryptKey(der []byte, password string) (any, error) {
	var info struct {
		How  pkix.AlgorithmIdentifier
		Data []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, errDamagedKey
	}
	switch info.How.Algorithm.String() {
	case oidSHA13DES:
		return decryptSHA13DES(info.How.Parameters.FullBytes, info.Data, password)
	case oidPBES2:
		if !inBlocks(info.How.Parameters.FullBytes, info.Data) {
			return nil, errDamagedKey
		}
		return pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	}
	return nil, errors.New("it is encrypted in an old way: openssl pkcs8 -topk8 makes a new one of it")
}

// inBlocks reports whether the lengths of PBES2 fit its cipher. The library panics where they do not.
func inBlocks(parameters, data []byte) bool {
	var p struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(parameters, &p); err != nil {
		return false
	}
	size := aes.BlockSize
	if p.Cipher.Algorithm.String() == oid3DES {
		size = des.BlockSize
	}
	return len(p.Cipher.Parameters.Bytes) == size && len(data)%size == 0
}

func decryptSHA13DES(parameters, data []byte, password string) (any, error) {
	var p struct {
		Salt   []byte
		Rounds int
	}
	if _, err := asn1.Unmarshal(parameters, &p); err != nil || len(data)%des.BlockSize != 0 {
		return nil, errDamagedKey
	}
	const forKey, forIV = 1, 2
	c, err := des.NewTripleDESCipher(derive(forKey, password, p.Salt, p.Rounds, 24))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(c, derive(forIV, password, p.Salt, p.Rounds, des.BlockSize)).CryptBlocks(plain, data)
	key, err := x509.ParsePKCS8PrivateKey(plain) // The parser ignores the padding.
	if err != nil {
		return nil, errors.New("incorrect password")
	}
	return key, nil
}

// derive derives n bytes from a password (RFC 7292, B.2).
func derive(purpose byte, password string, salt []byte, rounds, n int) (out []byte) {
	const size = sha1.BlockSize
	fill := func(b []byte) []byte { return bytes.Repeat(b, size)[:(len(b)+size-1)/size*size] }
	var wide []byte
	for _, c := range utf16.Encode([]rune(password + "\x00")) {
		wide = binary.BigEndian.AppendUint16(wide, c)
	}
	input := slices.Concat(fill([]byte{purpose}), fill(salt), fill(wide))
	for len(out) < n {
		sum := sha1.Sum(input)
		for i := 1; i < rounds; i++ {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		for number := range slices.Chunk(input[size:], size) { // Add the repeated hash plus one to each block.
			for i, carry := size-1, 1; i >= 0; i-- {
				carry += int(number[i]) + int(sum[i%sha1.Size])
				number[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:n]
}
