package authn

import (
	"errors"
	"testing"
	"time"
)

// FuzzExchange checks that no input authenticates a client without credentials.
func FuzzExchange(f *testing.F) {
	for _, sent := range []string{"", "\x00olga\x00castle", "\x00\x00\x00", "n,,n=olga,r=abc", "n,a=x,n==2C,r=", "c=biws,r=abc,p=AAAA", "n,,\x01auth=Bearer x\x01\x01", "n,,\x01\x01", "\x01", "n,a=olga,\x01auth=bearer \x01\x01"} {
		f.Add([]byte(sent), []byte("c=biws,r=abc,p=AAAA"))
	}
	u := &Users{
		Plain: map[string]string{"olga": "a long password that nobody guesses"}, Secret: []byte("secret"),
		Scram: func(string, string) (Keys, bool) { return Keys{}, false },
		Token: func(string) (string, time.Time, error) { return "", time.Time{}, errors.New("no") },
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for _, m := range Mechanisms() {
			d, err := u.Begin(m)
			if err != nil {
				t.Fatal(err)
			}
			for _, message := range [][]byte{first, second, first} {
				_, done, err := d.Next(message)
				if done || d.User() != "" {
					t.Fatalf("%s accepted the messages %q, %q", m, first, second)
				}
				if err != nil {
					break
				}
			}
		}
	})
}
