package bucket_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/raftstore/bucket"
)

func TestCredentialProfiles(t *testing.T) {
	profile := func(name string) string {
		return "[" + name + "]\r\naws_access_key_id = " + name + "\r\naws_secret_access_key = \"hush\" # note\r\n"
	}

	for _, c := range []struct{ text, env, want string }{
		{"\ufeff" + profile("default") + profile("admin"), "", "default"},
		{profile("default") + profile("admin") + "aws_session_token = of-admin\n", "", "default"},
		{profile("admin") + profile("default"), "admin", "admin"},
		{"[default]\nregion = eu-west-1\n" + profile("weir"), "", "weir"},
		{profile("weir"), "other", "weir"},
		{profile("weir") + profile("admin"), "", ""},
		{"[default]\naws_secret_access_key = hush\n" + profile("admin"), "", ""},
		{profile("default") + profile("admin"), "other", ""},
	} {
		file := filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("AWS_PROFILE", c.env)
		got, err := bucket.LoadCredentials(file)
		if c.want == "" && !errors.Is(err, bucket.ErrCredentials) || c.want != "" && got != bucket.NewCredentials(c.want, "hush", "") {
			t.Errorf("%q with AWS_PROFILE=%s: %v, want the keys of %q", c.text, c.env, err, c.want)
		}
	}
}
