// Package witness casts the votes of a gateway pair at the provider cluster. A secondary runs no
// gateway, so the client needs only the configuration and the mirrored certificate.
package witness
