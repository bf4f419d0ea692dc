package certs

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
)

// Fingerprint returns the SHA-256 of the first certificate in a PEM file, hexadecimal; empty when
// there is none.
func Fingerprint(chain []byte) string {
	for block, rest := pem.Decode(chain); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			sum := sha256.Sum256(block.Bytes)
			return hex.EncodeToString(sum[:])
		}
	}
	return ""
}
