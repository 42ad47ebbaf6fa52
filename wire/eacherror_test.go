package wire_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/wire"
	"github.com/barnabas-log/barnabas/wire/wiretest"
)

// EachError finds every error code in a response, at any depth.
func TestEachErrorFindsEveryCode(t *testing.T) {
	rng := rand.New(rand.NewPCG(seeds.One(t), 2))
	found := 0
	for _, api := range wire.APIs() {
		for range 20 {
			r := api.NewRequest().NewResponse()
			wiretest.Fill(rng, r, api.MaxVersion)
			var got, want []wire.ErrorCode
			r.EachError(func(e wire.ErrorCode) { got = append(got, e) })
			collectErrorCodes(reflect.ValueOf(r).Elem(), &want)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", api.Name, got, want)
			}
			found += len(got)
		}
	}
	if found < 1000 {
		t.Errorf("only %d error codes were checked", found)
	}
}

// collectErrorCodes collects the error codes by field name.
func collectErrorCodes(v reflect.Value, all *[]wire.ErrorCode) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			collectErrorCodes(v.Elem(), all)
		}
	case reflect.Slice:
		for i := range v.Len() {
			collectErrorCodes(v.Index(i), all)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Field(i)
			if f.Kind() == reflect.Int16 && strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") && f.Int() != 0 {
				*all = append(*all, wire.ErrorCode(f.Int()))
			}
			collectErrorCodes(f, all)
		}
	}
}
