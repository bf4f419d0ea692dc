package firstboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

// The keys of Settings.Roles.
const (
	roleUp       = string(service.Up)
	roleGateway  = string(service.Gateway)
	roleProvider = string(service.Provider)
)

// startTimeout is how long a role may take to start with new settings.
const startTimeout = 10 * time.Minute

// DataDir returns the data directory of a role.
func (m *Machine) DataDir(role string) string { return filepath.Join(m.data(), role) }

func (s *Settings) roles() []string { return slices.Sorted(maps.Keys(s.Roles)) }

// inStartOrder returns the selected roles with the node first, because a gateway may need it to
// start.
func inStartOrder(selected func(role string) bool) []string {
	return slices.DeleteFunc([]string{roleUp, roleProvider, roleGateway}, func(role string) bool { return !selected(role) })
}

func (s *Settings) startOrder() []string {
	return inStartOrder(func(role string) bool { return slices.Contains(s.roles(), role) })
}

// roleFile returns the content of a role's configuration file.
func (s *Settings) roleFile(role string) ([]byte, error) {
	node := s.Roles[role]
	if node.Kind != yaml.MappingNode {
		return []byte("{}\n"), nil
	}
	return yaml.Marshal(&node)
}

// setKey changes one key of a role, and keeps the others. It does not modify nodes that s shares
// with a clone.
func (s *Settings) setKey(role, key string, value *yaml.Node) {
	content := slices.Clone(s.Roles[role].Content)
	i := 0
	for i < len(content) && content[i].Value != key {
		i += 2
	}
	if i == len(content) {
		content = append(content, scalar(key), nil)
	}
	content[i+1] = value
	s.Roles[role] = yaml.Node{Kind: yaml.MappingNode, Content: content}
}

func scalar(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

func sequence(values ...string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, v := range values {
		n.Content = append(n.Content, scalar(v))
	}
	return n
}

// parseRole reads and validates a configuration file as the role's daemon does.
func (m *Machine) parseRole(role string, text []byte) (config.Config, error) {
	cfg := config.Default()
	err := cfg.Parse(role+".yaml", text)
	cfg.Data = m.DataDir(role)

	switch {
	case err != nil:
	case role == roleUp:
		err = cfg.CheckUp()
	case role == roleProvider:
		err = cfg.CheckProvider()
	default:
		err = cfg.CheckSecondary() // a gateway can learn its providers when it joins
	}

	if err != nil {
		return cfg, refuse("", "%w", err)
	}
	return cfg, nil
}

func (m *Machine) configOf(s *Settings, role string) (config.Config, error) {
	text, err := s.roleFile(role)
	if err != nil {
		return config.Config{}, err
	}
	return m.parseRole(role, text)
}

// checkRoles validates new settings. Saved ones are not checked, so that a fault in one role does
// not stop the other.
func (m *Machine) checkRoles(s *Settings) error {
	for _, role := range s.roles() {
		if _, err := m.configOf(s, role); err != nil {
			return err
		}
	}
	return nil
}

// awaitRoles runs systemctl start or restart for each role, and waits until it is ready. The error
// has the daemon's own message.
func (m *Machine) awaitRoles(ctx context.Context, verb string, roles ...string) error {
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	for _, role := range roles {
		err := m.Run(limited, "systemctl", verb, service.Role(role).Unit())
		if err != nil && limited.Err() != nil {
			return refuse("", "the service weir-%s did not start within %v", role, startTimeout)
		}
		if err != nil {
			return refuse("", "the service weir-%s did not start: %s", role, cmp.Or(m.exitMessage(ctx, role), err.Error()))
		}
	}

	return nil
}

func (m *Machine) stopRoles(ctx context.Context, roles ...string) (err error) {
	for _, role := range roles {
		stopErr := m.Run(ctx, "systemctl", "stop", service.Role(role).Unit())
		err = errors.Join(err, stopErr)
	}
	return err
}

// exitMessage returns the error with which a role's daemon last exited, or "" if its recent output
// has none.
func (m *Machine) exitMessage(ctx context.Context, role string) string {
	const errorPrefix, logPrefix = "\nweir: ", "\ntime="
	output := "\n" + m.Output(ctx, service.Role(role).Unit())
	_, last, found := strings.CutLast(output, errorPrefix)
	if !found {
		return ""
	}
	message, _, _ := strings.Cut(last, logPrefix)
	cause, _, _ := strings.Cut(message, "\n ") // indented lines are advice for a shell
	return strings.TrimSpace(cause)
}

// withPrevious adds to the error of a change the outcome of the return to the previous settings.
func withPrevious(failed, returning error) error {
	if returning != nil {
		return fmt.Errorf("%w; the return to the previous settings also failed: %w", failed, returning)
	}
	return fmt.Errorf("%w; the previous settings stay in force", failed)
}
