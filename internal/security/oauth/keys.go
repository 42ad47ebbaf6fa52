package oauth

import (
	"encoding/json"
	"errors"

	"github.com/go-jose/go-jose/v4"
)

// parseKeys reads a set of keys (RFC 7517). One that nobody here understands does no harm to the others.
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
		if !k.IsPublic() { // A file may have the whole pair, or a secret that is shared.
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
