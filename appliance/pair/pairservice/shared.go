package pairservice

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/pair/link"
)

// unsharedSettings are the keys that a second gateway does not take from the primary.
var unsharedSettings = []string{
	"data", "name", "certs", "token_file", "memory", "scratch", "admin_tls_cert", "admin_tls_key",
	"pair.address", "pair.join", "pair.link", "pair.secret_file",
}

// sharedSettings implements pair.Options.SharedSettings. It leaves out the files and hooks that are
// too large or unreadable, which the status of the pair then reports as differences.
func sharedSettings(cfg config.Config) (link.Settings, error) {
	top, err := readMapping(cfg.File())
	if err != nil {
		return link.Settings{}, err
	}

	// The listeners may come from flags, and a set-up has other defaults for them.
	removeKeys(top, "", slices.Concat(unsharedSettings, []string{"nbd", "iscsi", "admin"}))
	for _, text := range []string{"nbd", cfg.NBD, "iscsi", cfg.ISCSI, "admin", cfg.Admin} {
		top.Content = append(top.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text})
	}

	text, err := yaml.Marshal(top)
	if err != nil {
		return link.Settings{}, err
	}

	settings := link.Settings{Config: text, Files: map[string][]byte{}, Hooks: map[string][]byte{}}
	left := int64(link.SettingsBytesMax - len(text))
	add := func(to map[string][]byte, name, path string) {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > left {
			return
		}
		if content, err := os.ReadFile(path); err == nil {
			to[name] = content
			left -= int64(len(content))
		}
	}

	hooks := filepath.Join(cfg.Data, "hooks")
	for _, name := range hookNames(hooks) {
		add(settings.Hooks, name, filepath.Join(hooks, name))
	}
	for _, path := range pathsBelow(top, filepath.Dir(cfg.File())) {
		add(settings.Files, path, path)
	}

	return settings, nil
}

// readMapping returns the keys and values of a configuration file. It is empty if path is.
func readMapping(path string) (*yaml.Node, error) {
	var document yaml.Node
	if path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if err := yaml.Unmarshal(text, &document); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}

	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	return document.Content[0], nil
}

// removeKeys removes the keys with the given dotted paths from a mapping whose own path is prefix.
func removeKeys(mapping *yaml.Node, prefix string, paths []string) {
	var kept []*yaml.Node
	for entry := range slices.Chunk(mapping.Content, 2) {
		path, value := prefix+entry[0].Value, entry[1]
		if slices.Contains(paths, path) {
			continue
		}
		if value.Kind == yaml.MappingNode {
			removeKeys(value, path+".", paths)
		}
		kept = append(kept, entry...)
	}
	mapping.Content = kept
}

// pathsBelow returns the values in n that name something below the directory dir.
func pathsBelow(n *yaml.Node, dir string) (paths []string) {
	if path := filepath.Clean(n.Value); filepath.IsAbs(path) && strings.HasPrefix(path, dir+"/") {
		return []string{path}
	}
	for _, child := range n.Content {
		paths = append(paths, pathsBelow(child, dir)...)
	}
	return paths
}
