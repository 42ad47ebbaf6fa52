package keystore

import (
	"encoding/asn1"
	"errors"
)

// maxBERDepth is far deeper than any keystore nests.
const maxBERDepth = 32

var errBER = errors.New("invalid ASN.1")

// unmarshalBER is asn1.Unmarshal for BER.
func unmarshalBER(ber []byte, into any) error {
	der, err := toDER(ber)
	if err == nil {
		_, err = asn1.Unmarshal(der, into)
	}
	return err
}

// toDER rewrites the indefinite lengths and chunked octet strings that Bouncy Castle and NSS write, and that
// encoding/asn1 rejects. It converts the first value and ignores what follows.
func toDER(ber []byte) ([]byte, error) {
	der, _, err := convertBER(ber, 0)
	return der, err
}

func convertBER(ber []byte, depth int) (der, rest []byte, err error) {
	const compound, indefinite, longTag = 0x20, 0x80, 0x1f
	if len(ber) < 2 || ber[0]&longTag == longTag || depth > maxBERDepth {
		return nil, nil, errBER
	}
	v := asn1.RawValue{Class: int(ber[0] >> 6), Tag: int(ber[0] & longTag), IsCompound: ber[0]&compound != 0}
	open := ber[1] == indefinite
	content := ber[2:]
	if !open {
		if content, rest, err = cutContent(ber[1:]); err != nil {
			return nil, nil, err
		}
	}
	switch {
	case !v.IsCompound && open:
		return nil, nil, errBER
	case !v.IsCompound:
		v.Bytes = content
	default:
		for open || len(content) > 0 {
			if open && len(content) >= 2 && content[0] == 0 && content[1] == 0 {
				rest = content[2:]
				break
			}
			var child []byte
			if child, content, err = convertBER(content, depth+1); err != nil {
				return nil, nil, err
			}
			v.Bytes = append(v.Bytes, child...)
		}
		if v.Class == asn1.ClassUniversal && v.Tag == asn1.TagOctetString {
			v.IsCompound, v.Bytes = false, joinOctets(v.Bytes)
		}
	}
	der, err = asn1.Marshal(v)
	return der, rest, err
}

// cutContent splits b, which starts with a definite length, into the content and what follows it.
func cutContent(b []byte) (content, rest []byte, err error) {
	length, b := uint64(b[0]), b[1:]
	if length > 0x80 {
		digits := int(length - 0x80)
		if digits > 4 || digits > len(b) {
			return nil, nil, errBER
		}
		length = 0
		for _, digit := range b[:digits] {
			length = length<<8 | uint64(digit)
		}
		b = b[digits:]
	}
	if length > uint64(len(b)) {
		return nil, nil, errBER
	}
	return b[:length], b[length:], nil
}

// joinOctets concatenates the contents of a series of DER octet strings.
func joinOctets(der []byte) (joined []byte) {
	for len(der) > 0 {
		var chunk asn1.RawValue
		der, _ = asn1.Unmarshal(der, &chunk) // After an error der is empty, which ends the loop. The truncated result is rejected later.
		joined = append(joined, chunk.Bytes...)
	}
	return joined
}
