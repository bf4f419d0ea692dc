// Package config defines the daemon's settings, which can be given as flags or in a YAML file
// (--config FILE). The file is parsed strictly: unknown keys, malformed values and contradictory
// settings are errors that name the line.
package config
