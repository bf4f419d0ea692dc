package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const introduction = `Licences and notices

This program contains the components below, each under its own licence. The
source code of a Go module is available at the address that its name gives, or
with the command: go mod download NAME@VERSION
`

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: notices BINARY")
		os.Exit(2)
	}

	text, err := notices(os.Args[1])
	if err == nil {
		_, err = os.Stdout.Write(text)
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

// notices returns the complete text for a binary.
func notices(binary string) ([]byte, error) {
	packages, err := linkedPackages(binary)
	if err != nil {
		return nil, err
	}

	components, err := componentsOf(packages)
	if err != nil {
		return nil, err
	}

	out, rule := bytes.NewBufferString(introduction), strings.Repeat("=", 79)
	for _, name := range slices.Sorted(maps.Keys(components)) {
		c := components[name]
		fmt.Fprintf(out, "\n%s\n%s\n%s\n", rule, name, rule)
		for _, file := range slices.Sorted(maps.Keys(c.files)) {
			text, err := os.ReadFile(filepath.Join(c.root, file))
			if err != nil {
				return nil, fmt.Errorf("reading the licence of %s: %w", name, err)
			}
			fmt.Fprintf(out, "\n--- %s ---\n\n%s\n", file, bytes.TrimRight(text, "\n"))
		}
	}

	return out.Bytes(), nil
}
