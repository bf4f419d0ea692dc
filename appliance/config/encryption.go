package config

import (
	"errors"
	"slices"
)

// Encryption configures how a provider encrypts its packs at rest. It is off unless a key file or a
// command is set.
type Encryption struct {
	KeyFile  string          `yaml:"key_file"`  // wraps the data keys: 64 hexadecimal digits, or 32 bytes
	Command  []string        `yaml:"command"`   // alternative to KeyFile: program and arguments that wrap and unwrap
	Older    EncryptionOlder `yaml:"older"`     // previous wrapping keys, during a rotation
	NewPacks Switch          `yaml:"new_packs"` // off: new packs are unencrypted, and old ones stay readable
}

// EncryptionOlder lists the previous key files or command. They unwrap the data keys that are still
// to be rewrapped.
type EncryptionOlder struct {
	KeyFiles []string `yaml:"key_files"`
	Command  []string `yaml:"command"`
}

// Undecided reports whether there is neither a key nor the explicit choice of unencrypted packs.
func (e *Encryption) Undecided() bool {
	return e.KeyFile == "" && len(e.Command) == 0 && bool(e.NewPacks)
}

func (e *Encryption) check() error {
	switch {
	case e.KeyFile != "" && len(e.Command) > 0:
		return errors.New("encryption: key_file and command are both set: give one of them, and the other under older if it is to be replaced")
	case e.KeyFile == "" && len(e.Command) == 0 && len(e.Older.KeyFiles)+len(e.Older.Command) > 0:
		return errors.New("encryption: older lists the keys to be replaced, but there is no new key; set key_file or command")
	case len(e.Command) > 0 && e.Command[0] == "" || slices.Contains(e.Older.KeyFiles, ""):
		return errors.New("encryption: an empty name of a command or key file")
	}
	return nil
}

// CheckKeys validates the settings that are needed to manage a provider's keys.
func (c *Config) CheckKeys() error {
	if c.Data == "" {
		return errors.New("no data directory: give --data DIR or data: in the file")
	}
	return c.Encryption.check()
}
