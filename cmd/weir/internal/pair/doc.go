// Package pair implements weir pair, which sets up and operates a pair of gateways.
package pair
