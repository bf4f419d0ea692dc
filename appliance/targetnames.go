package appliance

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/iscsi"
)

// pointMark stands for the @ of VOLUME@POINT in target names: iSCSI names have no @ (RFC 3722), and libiscsi takes the
// one of a URL for the end of a user name. Volume names have no colon.
const pointMark = ":point:"

// nameEscape stands before what names of points have and iSCSI names do not (RFC 3722, section 3.2): "T" is "::t", "+" is "::-", "_" is "::.".
const nameEscape = "::"

var escapeName, unescapeName = nameEscapes()

func nameEscapes() (to, from *strings.Replacer) {
	pairs := []string{"+", nameEscape + "-", "_", nameEscape + "."}
	for c := 'A'; c <= 'Z'; c++ {
		pairs = append(pairs, string(c), nameEscape+strings.ToLower(string(c)))
	}
	to = strings.NewReplacer(pairs...)
	slices.Reverse(pairs)
	return to, strings.NewReplacer(pairs...)
}

// markDigits is how much of a volume's ID stands in the names of its targets, in hexadecimal digits.
const markDigits = 16

// targetName returns the name of the target that shows a volume, or VOLUME@POINT; volume is the ID of the former. It holds
// a part of that ID, so that no other gateway has a target of the same name (RFC 7143, section 4.2.7.1), nor this one later.
// An underscore, which iSCSI names do not have (RFC 3722, section 6.2), becomes a colon. Volumes that were made when names
// did not tell them apart keep the names that hosts know them by.
func targetName(device string, volume ident.UUID) string {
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

// unitName returns the name from which a target's unit has its own, or "" if that is the target's. id is what the unit shows:
// what is put in the place of a clone is another disk.
func unitName(device string, volume ident.UUID, id [16]byte) string {
	if !volume.TellsApart() && !strings.Contains(device, "@") {
		return ""
	}
	return iscsi.IQN("unit:" + hex.EncodeToString(id[:]))
}

// deviceName returns VOLUME or VOLUME@POINT for a target name, and the part of the volume's ID that it holds, if any. Every
// volume can be reached without that part, and with its underscores as they are. Names are lower case, and those of targets
// compare without regard to it.
func deviceName(iqn string) (name, mark string, ok bool) {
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

// names reports whether a target name with a mark may stand for a volume.
func names(mark string, volume ident.UUID) bool { return mark == "" || mark == markOf(volume) }
