package config

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Writes selects when a host's ordinary write is acknowledged.
type Writes string

const (
	WritesStable Writes = "stable" // when it is on the gateway's stable storage
	WritesCached Writes = "cached" // when it is in the gateway's memory
)

func (w Writes) String() string { return string(w) }

// Set implements pflag.Value.
func (w *Writes) Set(v string) error {
	if Writes(v) != WritesStable && Writes(v) != WritesCached {
		return fmt.Errorf("%q is neither stable nor cached", v)
	}
	*w = Writes(v)
	return nil
}

// Type implements pflag.Value.
func (w *Writes) Type() string { return "stable|cached" }

// UnmarshalYAML implements yaml.Unmarshaler.
func (w *Writes) UnmarshalYAML(n *yaml.Node) error { return scalar(n, w) }
