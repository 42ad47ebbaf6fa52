package config

import "testing"

func TestHTTPAPIIsOffBeyondLoopbackUnlessEnabled(t *testing.T) {
	for options, want := range map[[2]string]bool{
		{"127.0.0.1:9644", "auto"}: true, {"[::1]:9644", "auto"}: true, {"0.0.0.0:9644", "auto"}: false, {":9644", "auto"}: false,
		{"10.0.0.1:9644", "auto"}: false, {"0.0.0.0:9644", "true"}: true, {"127.0.0.1:9644", "false"}: false,
	} {
		if b, _ := load(t, Sources{Options: []string{"http.listen=" + options[0], "http.api.enable=" + options[1]}}); b.HTTPAPI.Enabled != want {
			t.Errorf("%q: enabled is %v", options, !want)
		}
	}
}
