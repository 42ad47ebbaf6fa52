package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"hash"
	"slices"
	"unicode/utf16"

	"github.com/youmark/pkcs8"
)

// OIDs of encryption schemes.
const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oid3DES   = "1.2.840.113549.3.7" // 3DES as a PBES2 cipher. The other PBES2 ciphers are AES.
	// oidSHA13DES is PBE-SHA1-3DES, which is common with Kafka because Java long lacked PBES2 support.
	oidSHA13DES = "1.2.840.113549.1.12.1.3"
)

// maxIterations is Java's limit on the iterations of a key derivation.
const maxIterations = 5_000_000

var (
	errCorrupt           = errors.New("it is corrupt")
	errIncorrectPassword = errors.New("incorrect password")
	errOldEncryption     = errors.New("its encryption is not supported: convert a key with openssl pkcs8 -topk8, or a keystore with keytool -importkeystore")
)

// decryptKey reads an EncryptedPrivateKeyInfo (RFC 5958).
func decryptKey(der []byte, password string) (any, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, errCorrupt
	}
	plain, err := decrypt(info.Algorithm, info.Data, password)
	if errors.Is(err, errOtherPBES2) {
		return pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	}
	if err != nil {
		return nil, err
	}
	if _, err := asn1.Unmarshal(plain, new(asn1.RawValue)); err != nil { // One wrong password in 256 yields valid padding.
		return nil, errIncorrectPassword
	}
	return x509.ParsePKCS8PrivateKey(plain)
}

// decrypt decrypts data with a password-based scheme, and removes the padding.
func decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	newCipher := map[string]func([]byte, string, int) (cipher.Block, []byte, error){oidSHA13DES: sha13DESCipher, oidPBES2: pbes2Cipher}[scheme.Algorithm.String()]
	if newCipher == nil {
		return nil, errOldEncryption
	}
	c, iv, err := newCipher(scheme.Parameters.FullBytes, password, len(data))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(c, iv).CryptBlocks(plain, data)
	padding := plain[len(plain)-1:]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat(padding, int(padding[0])))
	if !padded || padding[0] == 0 {
		return nil, errIncorrectPassword
	}
	return plain, nil
}

// sha13DESCipher returns the cipher and IV of PBE-SHA1-3DES for size bytes of ciphertext.
func sha13DESCipher(parameters []byte, password string, size int) (cipher.Block, []byte, error) {
	var p struct {
		Salt   []byte
		Rounds int
	}
	if _, err := asn1.Unmarshal(parameters, &p); err != nil || size == 0 || size%des.BlockSize != 0 || p.Rounds > maxIterations {
		return nil, nil, errCorrupt
	}
	const forKey, forIV = 1, 2
	c, err := des.NewTripleDESCipher(derive(forKey, password, p.Salt, p.Rounds, 24))
	return c, derive(forIV, password, p.Salt, p.Rounds, des.BlockSize), err
}

// errOtherPBES2 marks a variant of PBES2 that Java does not write. The pkcs8 library reads keys that use one.
var errOtherPBES2 = errors.New("this variant of PBES2 is not supported")

// pbes2Cipher returns the cipher and IV of PBES2 with PBKDF2 and AES (RFC 8018) for size bytes of ciphertext.
func pbes2Cipher(parameters []byte, password string, size int) (cipher.Block, []byte, error) {
	var p struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(parameters, &p); err != nil {
		return nil, nil, errCorrupt
	}
	iv, blockSize := p.Cipher.Parameters.Bytes, aes.BlockSize
	if p.Cipher.Algorithm.String() == oid3DES {
		blockSize = des.BlockSize
	}
	if len(iv) != blockSize || size == 0 || size%blockSize != 0 { // The cipher would panic on a wrong IV length or a partial block.
		return nil, nil, errCorrupt
	}
	keySize := map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}[p.Cipher.Algorithm.String()]
	if keySize == 0 || p.Derivation.Algorithm.String() != oidPBKDF2 {
		return nil, nil, errOtherPBES2
	}
	var kdf struct {
		Salt    []byte
		Rounds  int
		KeySize int                      `asn1:"optional"`
		PRF     pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if _, err := asn1.Unmarshal(p.Derivation.Parameters.FullBytes, &kdf); err != nil || kdf.Rounds > maxIterations {
		return nil, nil, errCorrupt
	}
	prf := map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}[kdf.PRF.Algorithm.String()]
	if prf == nil {
		return nil, nil, errOtherPBES2
	}
	key, err := pbkdf2.Key(prf, password, kdf.Salt, kdf.Rounds, keySize)
	if err != nil {
		return nil, nil, err
	}
	c, err := aes.NewCipher(key)
	return c, iv, err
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
