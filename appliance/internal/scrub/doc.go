// Package scrub has the provider nodes check their stored data, and repairs from the gateway's volumes the damage that no replica can
// repair.
package scrub
