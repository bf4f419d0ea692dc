package appliance

import (
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/weirstor/weir/target/release"
)

// archiveCommit is replaced with the commit's hash by git archive (see .gitattributes), for builds
// without a repository.
const archiveCommit = "$Format:%H$"

// Version returns the release, followed by the abbreviated commit if it is known, and by "+" if the
// tree had uncommitted changes: for example "0.10.0-1a2b3c4d+".
func Version() string { return thisBuild().version() }

// Commit returns the hash of the commit that this program was built from, or "" if it is not known.
// After go install, only its first twelve digits are known.
func Commit() string { return thisBuild().commit }

// buildSource describes the source tree of a build.
type buildSource struct {
	commit   string
	modified bool
}

func thisBuild() buildSource {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return buildSourceOf(archiveCommit, info)
}

// pseudoVersion matches the end of a module version that names a commit
// (go.dev/ref/mod#pseudo-versions).
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// buildSourceOf prefers the commit of a source archive, because the archive may have been unpacked
// inside an unrelated repository.
func buildSourceOf(archived string, info *debug.BuildInfo) (b buildSource) {
	if !strings.HasPrefix(archived, "$") {
		return buildSource{commit: archived}
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil { // go install records no repository
		b.commit = m[1]
	}

	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.commit = s.Value
		case "vcs.modified":
			b.modified = s.Value == "true"
		}
	}

	return b
}

func (b buildSource) version() string {
	v := release.Current
	if b.commit != "" {
		v += "-" + b.commit[:min(8, len(b.commit))]
	}
	if b.modified {
		v += "+"
	}
	return v
}
