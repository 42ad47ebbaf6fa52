package avroschema

import "testing"

func TestCommentsAreIgnored(t *testing.T) {
	const plain = `{"type":"record","name":"Parcel","doc":"a \"//\" b /* c */","fields":[]}`
	want, err := Parse(plain, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse("/* A \"licence\n header. */\n// One parcel.\n"+plain+" // The end.", nil, true)
	if err != nil || got.Canonical() != want.Canonical() {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := Parse("/* "+`"long"`, nil, true); err == nil {
		t.Error("a comment that is not closed was accepted")
	}
}
