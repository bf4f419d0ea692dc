package config

import (
	"strings"
	"testing"
	"time"
)

func TestS3(t *testing.T) {
	with := func(change func(*Config)) Config {
		c := Default()
		c.Data, c.S3.URL = "/data", "https://s3.example.org/bucket"
		change(&c)
		return c
	}

	for _, c := range []struct {
		name   string
		change func(*Config)
		want   string // expected in the error; "" for no error
	}{
		{"as it comes", func(*Config) {}, ""},
		{"none", func(c *Config) { c.S3 = S3{} }, ""},
		{"no cache", func(c *Config) { c.S3.Cache = 0 }, ""},
		{"keys in the URL", func(c *Config) { c.S3.URL = "https://key:hush@s3.example.org/bucket" }, "AWS_ACCESS_KEY_ID"},
		{"lifts without a pause", func(c *Config) { c.S3.LiftAfter = Duration(time.Millisecond) }, "lift_after"},
		{"no space", func(c *Config) { c.S3.LocalMax = 1 << 20 }, "local_max"},
		{"encryption too", func(c *Config) { c.Encryption.KeyFile = "/key" }, ""},
	} {
		cfg := with(c.change)
		err := cfg.check()
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hush")):
			t.Errorf("%s: error is %v, want one with %q", c.name, err, c.want)
		}
	}
}
