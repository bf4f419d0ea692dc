package setup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

// settings edits the configuration file of a service, and keeps its other keys and its comments.
type settings struct {
	config.Config // as of the latest encode

	role     service.Role
	exists   bool          // the file was there before this set-up
	identity *certs.Loaded // nil until the service has a certificate
	document yaml.Node
	changed  []string // "key: value" of each change
	stale    bool     // a planned change takes effect only after a restart
}

func loadSettings(r service.Role) (*settings, error) {
	text, err := os.ReadFile(r.ConfigFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	s := &settings{Config: config.Default(), role: r, exists: err == nil}
	if err := s.parse(text); err != nil {
		return nil, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "nothing was changed; correct the file, and repeat the command")
	}
	if _, err := os.Stat(filepath.Join(s.certs(), "node.crt")); errors.Is(err, os.ErrNotExist) {
		return s, nil
	}

	s.identity, err = certs.Open(s.certs())
	return s, err
}

func (s *settings) parse(text []byte) error {
	if err := s.Parse(s.role.ConfigFile(), text); err != nil {
		return err
	}
	if err := yaml.Unmarshal(text, &s.document); err != nil {
		return err
	}
	if len(s.document.Content) == 0 || s.document.Content[0].Kind != yaml.MappingNode {
		s.document = yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
	}
	return nil
}

func (s *settings) certs() string { return cmp.Or(s.Certs, filepath.Join(s.role.Data(), "certs")) }

// has reports whether the file has a key at the top level.
func (s *settings) has(key string) bool {
	for entry := range slices.Chunk(s.document.Content[0].Content, 2) {
		if entry[0].Value == key {
			return true
		}
	}
	return false
}

// set changes a key at the top level.
func (s *settings) set(key string, value *yaml.Node) {
	top := s.document.Content[0]
	i := 0
	for i < len(top.Content) && top.Content[i].Value != key {
		i += 2
	}

	if i == len(top.Content) {
		top.Content = append(top.Content, scalar(key), value)
	} else if sameValue(top.Content[i+1], value) {
		return
	}

	value.LineComment, top.Content[i+1] = top.Content[i+1].LineComment, value
	text, _ := yaml.Marshal(value) // encode reports errors
	s.changed = append(s.changed, key+": "+strings.TrimSpace(string(text)))
}

func sameValue(a, b *yaml.Node) bool {
	return a.Kind == b.Kind && a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, sameValue)
}

// encode returns the new file, and updates Config from it.
func (s *settings) encode() ([]byte, error) {
	text, err := yaml.Marshal(&s.document)
	if err != nil {
		return nil, err
	}
	return text, s.Parse(s.role.ConfigFile(), text)
}

func scalar(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

func boolean(value bool) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatBool(value)}
}

func list(values ...string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, v := range values {
		n.Content = append(n.Content, scalar(v))
	}
	return n
}

func mapping(key string, value *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{scalar(key), value}}
}
