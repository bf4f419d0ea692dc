package config

import "fmt"

// checkDedupScope validates the scope of deduplication. On a gateway, every value except off leaves
// the scope to the provider.
func checkDedupScope(l string) error {
	switch l {
	case "", "cluster", "gateway", Off:
		return nil
	}
	return fmt.Errorf("lending is %q, want cluster, gateway or off", l)
}
