// Package scrub has the gateway and the provider nodes check their stored data, and reports damage
// and repairs. It repairs from the gateway's volumes the damage that no replica can repair.
package scrub
