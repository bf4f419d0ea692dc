package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/strict"
)

// Duration is written as 250ms, 30s, 5 min, 1h30m, 7d or 2 weeks.
type Duration time.Duration

// ParseDuration reads a duration; 0, which needs no unit, stands for never or none.
func ParseDuration(s string) (Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil {
		d, err = time.ParseDuration(durationPart.ReplaceAllStringFunc(strings.TrimSpace(s), partInSeconds))
	}
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a duration such as 1s, 250ms, 5m or 7d", s)
	}
	return Duration(d), nil
}

var durationPart = regexp.MustCompile(`([0-9.]+) *([A-Za-z]+) *`)

var unitSeconds = map[string]float64{
	"ms": 0.001, "msec": 0.001,
	"s": 1, "sec": 1, "secs": 1, "second": 1, "seconds": 1,
	"m": 60, "min": 60, "mins": 60, "minute": 60, "minutes": 60,
	"h": 3600, "hr": 3600, "hrs": 3600, "hour": 3600, "hours": 3600,
	"d": 86400, "day": 86400, "days": 86400,
	"w": 7 * 86400, "week": 7 * 86400, "weeks": 7 * 86400,
}

// partInSeconds converts one number and unit to seconds for time.ParseDuration. It leaves the unit
// M to be rejected, because many people would mean months.
func partInSeconds(part string) string {
	m := durationPart.FindStringSubmatch(part)
	n, err := strconv.ParseFloat(m[1], 64)
	unit, known := unitSeconds[strings.ToLower(m[2])]
	if err != nil || !known || m[2] == "M" {
		return part
	}
	return strconv.FormatFloat(n*unit, 'f', 9, 64) + "s"
}

func (d Duration) String() string { return time.Duration(d).String() }

// Set implements pflag.Value.
func (d *Duration) Set(s string) (err error) {
	*d, err = ParseDuration(s)
	return err
}

// Type implements pflag.Value.
func (d *Duration) Type() string { return "duration" }

// UnmarshalYAML implements yaml.Unmarshaler.
func (d *Duration) UnmarshalYAML(n *yaml.Node) error { return scalar(n, d) }

// Switch is written as on or off, true or false, yes or no.
type Switch bool

func (s Switch) String() string {
	if s {
		return "on"
	}
	return "off"
}

// Set implements pflag.Value.
func (s *Switch) Set(v string) error {
	on, ok := strict.Bool(v)
	if !ok {
		return fmt.Errorf("%q is neither on nor off", v)
	}
	*s = Switch(on)
	return nil
}

// Type implements pflag.Value.
func (s *Switch) Type() string { return "on|off" }

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *Switch) UnmarshalYAML(n *yaml.Node) error { return scalar(n, s) }

// scalar parses n like a flag value. An error names the line.
func scalar(n *yaml.Node, v interface{ Set(string) error }) error {
	if n.Kind != yaml.ScalarNode {
		return fmt.Errorf("line %d: want one value", n.Line)
	}
	if err := v.Set(n.Value); err != nil {
		return fmt.Errorf("line %d: %w", n.Line, err)
	}
	return nil
}
