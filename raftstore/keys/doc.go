// Package keys encrypts a provider node's data at rest with AES-256-GCM. A Ring holds the data keys
// of the node's groups. Each data key is wrapped (encrypted) with a key file, or by a command that
// calls a key management service. Every ciphertext names its group and data key.
// docs/dev/formats/keys.md specifies the formats.
//
// Each node has its own ring, so the replicas of a group use different data keys. A data key is
// durable in the ring before it encrypts anything, and is never removed. Data can therefore be
// decrypted as long as the ring exists and can be unwrapped. If any key cannot be unwrapped, Open
// rejects the whole ring and names that key, so that a wrong key is never mistaken for corrupt
// data.
package keys
