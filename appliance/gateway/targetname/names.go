package targetname

import (
	"encoding/hex"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/iscsi"
)

// pointMark replaces the @ of VOLUME@POINT in target names. iSCSI names cannot contain @ (RFC
// 3722), and libiscsi treats it as the end of a user name in a URL. Volume names contain no colon.
const pointMark = ":point:"

// NameEscape introduces a character that point names allow and iSCSI names do not (RFC 3722,
// section 3.2): "T" is "::t", "+" is "::-", and "_" is "::.".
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

// markDigits is the number of hexadecimal digits of a volume's ID in its target names.
const markDigits = 16

// IQN returns the target name for device, which is VOLUME or VOLUME@POINT. The name includes part
// of the volume's ID, so that it is unique across gateways and over time (RFC 7143, section
// 4.2.7.1). An underscore, which iSCSI names do not allow (RFC 3722, section 6.2), becomes a colon.
// Volumes that were created before names included the ID keep the names that their hosts know.
func IQN(device string, volume ident.UUID) string {
	name, of, isPart := strings.Cut(device, "@")
	if volume.HasUniqueNames() {
		name = strings.ReplaceAll(name, "_", ":") + ":" + markOf(volume)
	}
	if isPart {
		name += PointInTarget(of)
	}
	if !volume.HasUniqueNames() {
		name = strings.ReplaceAll(name, escapeName.Replace("_"), "_")
	}
	return iscsi.IQN(name)
}

// PointInTarget returns the suffix that the target name of a point or clone has after the name of
// its volume.
func PointInTarget(point string) string { return pointMark + escapeName.Replace(point) }

func markOf(volume ident.UUID) string { return hex.EncodeToString(volume[:])[:markDigits] }

// Unit returns the name from which a logical unit derives its identifier, or "" to use the target
// name. id identifies the unit's content, so that a clone that replaces another appears as a
// different disk.
func Unit(device string, volume ident.UUID, id [16]byte) string {
	if !volume.HasUniqueNames() && !strings.Contains(device, "@") {
		return ""
	}
	return iscsi.IQN("unit:" + hex.EncodeToString(id[:]))
}

// Parse returns VOLUME or VOLUME@POINT for a target name, and the part of the volume's ID in it, if
// any. It also accepts names without that part, and with unescaped underscores. Target names are
// case-insensitive, and volume names are lower case.
func Parse(iqn string) (name, mark string, ok bool) {
	rest, ok := iscsi.VolumeOf(iqn)
	if !ok {
		return "", "", false
	}

	name, of, isPart := strings.Cut(strings.Replace(strings.ToLower(rest), pointMark, "@", 1), "@")
	if before, last, found := strings.CutLast(name, ":"); found && before != "" && isMark(last) {
		name, mark = before, last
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

// Matches reports whether a target name with the ID part mark can refer to volume.
func Matches(mark string, volume ident.UUID) bool { return mark == "" || mark == markOf(volume) }

// generationMark precedes the generation in the name of an NBD export. Volume names cannot contain
// it.
const generationMark = "+"

// exportName returns the NBD export of a volume in a generation; see package access.
func exportName(volume string, generation int) string {
	if generation == 0 {
		return volume
	}
	return volume + generationMark + strconv.Itoa(generation)
}

// ParseExport returns the device that an NBD export names, and the generation in that name. Points
// and clones have none.
func ParseExport(export string) (device string, generation int) {
	volume, number, _ := strings.Cut(export, generationMark)
	n, err := strconv.ParseUint(number, 10, 31)
	if err != nil || strings.Contains(volume, "@") || exportName(volume, int(n)) != export {
		return export, 0
	}
	return volume, int(n)
}

// Attach returns the URIs at which a host reaches a point or a clone. id is the ID of its volume.
func Attach(a api.Addresses, device string, id ident.UUID) api.Attach {
	return AttachGeneration(a, device, id, 0)
}

// AttachGeneration returns the URIs at which a host reaches a volume in a generation.
func AttachGeneration(a api.Addresses, volume string, id ident.UUID, generation int) api.Attach {
	var out api.Attach
	scheme := a.NBDScheme()
	first, _, _ := strings.Cut(a.NBDListeners, ",")
	socket, isUnix := strings.CutPrefix(first, "unix:")
	export := url.PathEscape(exportName(volume, generation)) // at a node, the name comes from a gateway, and must not select another socket or export
	switch {
	case a.NBD != "":
		out.NBD = scheme + "://" + reachable(a.NBD) + "/" + export
	case isUnix:
		out.NBD = scheme + "+unix:///" + export + "?socket=" + queryPath(socket)
	}

	if a.ISCSI != "" {
		out.ISCSI = "iscsi://" + reachable(a.ISCSI) + "/" + iscsi.WithGeneration(IQN(volume, id), generation) + "/0"
	}
	return out
}

// queryPath escapes a path for a URI query. A space becomes %20, because only HTML forms read + as
// a space.
func queryPath(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

// reachable replaces a wildcard address with this machine's host name.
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
