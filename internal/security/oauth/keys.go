package oauth

import (
	"encoding/json"
	"errors"

	"github.com/go-jose/go-jose/v4"
)

// parseKeys parses a JWKS (RFC 7517). It skips keys that it does not understand.
func parseKeys(text []byte) (*jose.JSONWebKeySet, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, err
	}
	out := new(jose.JSONWebKeySet)
	for _, one := range set.Keys {
		var k jose.JSONWebKey
		if err := k.UnmarshalJSON(one); err != nil || k.Use != "" && k.Use != "sig" {
			continue
		}
		if !k.IsPublic() { // A file may hold a whole key pair or a shared secret.
			if k = k.Public(); !k.Valid() {
				continue
			}
		}
		out.Keys = append(out.Keys, k)
	}
	if len(out.Keys) == 0 {
		return nil, errors.New("there is no public key in it")
	}
	return out, nil
}
