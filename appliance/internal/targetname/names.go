package targetname

import (
	"encoding/hex"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/iscsi"
)

// pointMark stands for the @ of VOLUME@POINT in target names: iSCSI names have no @ (RFC 3722), and libiscsi takes the
// one of a URL for the end of a user name. Volume names have no colon.
const pointMark = ":point:"

// NameEscape stands before what names of points have and iSCSI names do not (RFC 3722, section 3.2): "T" is "::t", "+" is "::-", "_" is "::.".
const NameEscape = "::"

var escapeName, unescapeName = nameEscapes()

func nameEscapes() (to, from *strings.Replacer) {
	pairs := []string{"+", NameEscape + "-", "_", NameEscape + "."}
	for c := 'A'; c <= 'Z'; c++ {
		pairs = append(pairs, string(c), NameEscape+strings.ToLower(string(c)))
	}
	to = strings.NewReplacer(pairs...)
	slices.Reverse(pairs)
	return to, strings.NewReplacer(pairs...)
}

// markDigits is how much of a volume's ID stands in the names of its targets, in hexadecimal digits.
const markDigits = 16

// IQN returns the name of the target that shows a volume, or VOLUME@POINT; volume is the ID of the former. It holds
// a part of that ID, so that no other gateway has a target of the same name (RFC 7143, section 4.2.7.1), nor this one later.
// An underscore, which iSCSI names do not have (RFC 3722, section 6.2), becomes a colon. Volumes that were made when names
// did not tell them apart keep the names that hosts know them by.
func IQN(device string, volume ident.UUID) string {
	name, of, isPart := strings.Cut(device, "@")
	if volume.TellsApart() {
		name = strings.ReplaceAll(name, "_", ":") + ":" + markOf(volume)
	}
	if isPart {
		name += PointInTarget(of)
	}
	if !volume.TellsApart() {
		name = strings.ReplaceAll(name, escapeName.Replace("_"), "_")
	}
	return iscsi.IQN(name)
}

// PointInTarget is what the name of the target of a point or clone has after that of its volume.
func PointInTarget(point string) string { return pointMark + escapeName.Replace(point) }

func markOf(volume ident.UUID) string { return hex.EncodeToString(volume[:])[:markDigits] }

// Unit returns the name from which a target's unit has its own, or "" if that is the target's. id is what the unit shows:
// what is put in the place of a clone is another disk.
func Unit(device string, volume ident.UUID, id [16]byte) string {
	if !volume.TellsApart() && !strings.Contains(device, "@") {
		return ""
	}
	return iscsi.IQN("unit:" + hex.EncodeToString(id[:]))
}

// Parse returns VOLUME or VOLUME@POINT for a target name, and the part of the volume's ID that it holds, if any. Every
// volume can be reached without that part, and with its underscores as they are. Names are lower case, and those of targets
// compare without regard to it.
func Parse(iqn string) (name, mark string, ok bool) {
	rest, ok := iscsi.VolumeOf(iqn)
	if !ok {
		return "", "", false
	}
	name, of, isPart := strings.Cut(strings.Replace(strings.ToLower(rest), pointMark, "@", 1), "@")
	if i := strings.LastIndexByte(name, ':'); i > 0 && isMark(name[i+1:]) {
		name, mark = name[:i], name[i+1:]
	}
	name = strings.ReplaceAll(name, ":", "_")
	if isPart {
		name += "@" + unescapeName.Replace(of)
	}
	return name, mark, true
}

func isMark(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil && len(s) == markDigits
}

// Matches reports whether a target name with a mark may stand for a volume.
func Matches(mark string, volume ident.UUID) bool { return mark == "" || mark == markOf(volume) }

// Attach says how a host reaches a volume, or what else the frontends serve under a name; id is the volume's.
func Attach(a api.Addresses, volume string, id ident.UUID) api.Attach {
	var out api.Attach
	scheme := "nbd"
	if a.NBDTLS == "require" {
		scheme = "nbds"
	}
	first, _, _ := strings.Cut(a.NBDListeners, ",")
	socket, isUnix := strings.CutPrefix(first, "unix:")
	switch {
	case a.NBD != "":
		out.NBD = scheme + "://" + reachable(a.NBD) + "/" + volume
	case isUnix:
		out.NBD = scheme + "+unix:///" + volume + "?socket=" + queryPath(socket)
	}
	if a.ISCSI != "" {
		out.ISCSI = "iscsi://" + reachable(a.ISCSI) + "/" + IQN(volume, id) + "/0"
	}
	return out
}

// queryPath is a path as a value in a URI's query. A blank is %20: only forms read + as one.
func queryPath(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

// reachable puts the name of this machine in the place of an address that stands for all of its addresses.
func reachable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip, err := netip.ParseAddr(host); err != nil || !ip.IsUnspecified() {
		return addr
	}
	if name, err := os.Hostname(); err == nil {
		return net.JoinHostPort(name, port)
	}
	return addr
}
