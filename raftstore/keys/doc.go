// Package keys encrypts what a provider node keeps at rest. A Ring holds the data keys of the node's groups, each
// wrapped by a key file or by a command that asks a key service; what is encrypted names its group and data key, and is
// encrypted with AES-256-GCM. docs/format-keys.md specifies the bytes.
//
// The ring is the node's own: another replica of a group has other data keys. A data key is durable in the ring before
// anything is encrypted with it, and is never removed, so what is encrypted can be opened as long as the ring is there and can
// be unwrapped. A ring that can not be unwrapped is refused at Open, as a whole and by name: a wrong key never looks
// like damage.
package keys
