// Package membership manages what belongs to the provider cluster: nodes, join tokens,
// certificates, and the groups that it stores.
package membership
