package main

import (
	"io"
	"testing"
)

func TestFlagsTakeDays(t *testing.T) {
	c, _, err := newRoot(io.Discard, io.Discard).Find([]string{"cluster", "token"})
	if err == nil {
		err = c.ParseFlags([]string{"--ttl", "2d"})
	}
	if err != nil || c.Flag("ttl").Value.String() != "48h0m0s" {
		t.Errorf("--ttl 2d is %v, %v", c.Flag("ttl").Value, err)
	}
}
