package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// ParseSize parses a size such as 10G. An invalid size is a usage error.
func ParseSize(s string) (int64, error) {
	n, err := config.ParseSize(s)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", exit.ErrUsage, err)
	}
	return int64(n), nil
}

// ParsePlaces parses a list of VOLUME=PATH into a map.
func ParsePlaces(list []string) (map[string]string, error) {
	out := make(map[string]string, len(list))
	for _, s := range list {
		volume, place, ok := strings.Cut(s, "=")
		if !ok || volume == "" || place == "" {
			return nil, fmt.Errorf("%w: place %q is not VOLUME=PATH", exit.ErrUsage, s)
		}
		out[volume] = place
	}
	return out, nil
}

// ParseDays parses the duration of a lock. "none" is 0.
func ParseDays(text string) (uint32, error) {
	if text == "none" {
		return 0, nil
	}
	n, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%w: %q is neither a number of days, such as 30, nor none", exit.ErrUsage, text)
	}
	return uint32(n), nil
}
