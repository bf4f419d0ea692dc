package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/config/bandwidth"
)

// Ineffective returns an error that lists, with line numbers, the settings that would not have
// their intended effect under command (up, gateway or provider). Unlike errors from the Check
// methods, these do not stop a daemon from starting.
func (c *Config) Ineffective(command string) error {
	errs := []error{c.otherRoles(command), c.source.checkAmbiguous(), c.Alerts.checkFractions()}
	if command != "provider" {
		errs = append(errs, c.checkLimit(), in(checkPortals(c.ISCSIPortals), "iscsi_portals"))
	}

	if command != "gateway" {
		errs = append(errs, c.checkAdvertised())
		if c.S3.URL == "" && c.S3 != defaultS3() {
			errs = append(errs, in(errors.New("s3 has no effect without url"), "s3"))
		}
	}

	if command == "up" && !c.Listens() && c.Advertise != "" {
		errs = append(errs, in(errors.New("advertise has no effect without listen: HOST:PORT"), "advertise"))
	}
	if command == "up" && !c.Listens() && c.Replicas > 1 {
		errs = append(errs, in(errors.New("replicas has no effect without listen: HOST:PORT, at which other nodes join"), "replicas"))
	}
	if c.Replicas < 0 {
		errs = append(errs, in(fmt.Errorf("replicas is %d, so the default is used: want 1 or more", c.Replicas), "replicas"))
	}
	if c.Join != "" {
		errs = append(errs, in(checkPeer("join", c.Join), "join"))
	}
	return c.source.locate(all(errs...), "", 0)
}

// Listens reports whether the provider node of weir up has a fixed port at which other nodes can
// join.
func (c *Config) Listens() bool {
	return (c.source.given("listen") || c.Listen != Default().Listen) && c.Listen != Off && !strings.HasSuffix(c.Listen, ":0")
}

// otherRoles reports settings that command does not use. It ignores those that are empty, off or at
// their default.
func (c *Config) otherRoles(command string) error {
	var errs []error
	set, defaults := reflect.ValueOf(*c), reflect.ValueOf(Default())
	strict.Keys(set.Type(), func(key string, field reflect.StructField) {
		users := strings.Fields(field.Tag.Get("for"))
		if len(users) == 0 || slices.Contains(users, command) || !c.source.given(key) {
			return
		}
		v := set.FieldByName(field.Name)
		off := v.String() == Off || v.Kind() == reflect.Slice && (v.Len() == 0 || v.Index(0).String() == Off)
		if off || reflect.DeepEqual(v.Interface(), defaults.FieldByName(field.Name).Interface()) {
			return
		}
		errs = append(errs, in(fmt.Errorf("%s has no effect for weir %s: remove it, or move it to the file of weir %s", key, command, users[0]), key))
	})

	return all(errs...)
}

// checkAmbiguous reports entries that YAML interprets differently from what the author probably
// meant: addresses without a value, and typographic quotes.
func (s *source) checkAmbiguous() error {
	var errs []error
	for _, key := range s.keys() {
		switch e := s.entries[key]; {
		case slices.Contains(s.flags, key):
		case e.empty && slices.Contains([]string{"admin", "nbd", "iscsi"}, key):
			errs = append(errs, in(fmt.Errorf("%s has no value: write %[1]s: off, or %[1]s: HOST:PORT", key), key))
		case strings.IndexAny(e.value, "“”„‘’‚«»") == 0:
			errs = append(errs, in(fmt.Errorf(`%s: the quotes of %s would be a part of the value: write straight ones (")`, key, e.value), key))
		}
	}
	return all(errs...)
}

func (c *Config) checkLimit() error {
	if _, err := time.LoadLocation(c.LimitZone); err != nil {
		return in(fmt.Errorf("limit_zone: %q is not a time zone such as Europe/Vienna or UTC", c.LimitZone), "limit_zone")
	}

	check := func(limit string) error {
		s, err := bandwidth.Parse(cmp.Or(limit, "unlimited"), c.LimitZone)
		if err = cmp.Or(err, s.CheckReachable()); err != nil {
			return in(fmt.Errorf("limit: %w", err), "limit")
		}
		return nil
	}

	errs := []error{check(c.Limit)}
	for i, g := range c.Groups {
		errs = append(errs, in(check(g.Limit), item("groups", i)))
	}

	return all(errs...)
}

// checkAdvertised validates the address that a node advertises to others.
func (c *Config) checkAdvertised() error {
	if c.Advertise != "" {
		return in(checkPeer("advertise", c.Advertise), "advertise")
	}
	if Wildcard(c.Listen) {
		return in(fmt.Errorf("listen: %s means all addresses of this computer, and other nodes need one to connect to: give advertise: HOST:PORT (--advertise)", c.Listen), "listen")
	}
	return nil
}

func checkPortals(list string) error {
	for portal := range strings.SplitSeq(list, ",") {
		if Wildcard(portal) {
			return checkPeer("iscsi_portals", portal)
		}
	}
	return nil
}

// checkPeer checks that addr is a HOST:PORT to which another computer can connect.
func checkPeer(key, addr string) error {
	if _, port, err := net.SplitHostPort(addr); err != nil || port == "" || Wildcard(addr) {
		return fmt.Errorf("%s: %q is not an address that another computer can connect to: want HOST:PORT", key, addr)
	}
	return nil
}

// Wildcard reports whether HOST:PORT stands for every address of the machine, as 0.0.0.0:8481,
// [::]:8481 and :8481 do.
func Wildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(host)
	return err == nil && (host == "" || ip.Unmap().IsUnspecified())
}
