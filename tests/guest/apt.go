package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// aptOptions select the package lists that apt uses.
type aptOptions []string

func (apt aptOptions) run(ctx context.Context, dir, program string, args ...string) (string, error) {
	return run(ctx, dir, slices.Concat([]string{program}, apt, args)...)
}

// openAPT downloads the package lists of a Debian release into a temporary directory, from the
// archive that this machine uses for its own release. An empty release selects the machine's own
// lists.
func openAPT(ctx context.Context, release, cache string) (apt aptOptions, closeAPT func(), err error) {
	if release == "" {
		// Container images turn apt's cache off, and every call then parses all lists again for
		// several seconds.
		file, err := filepath.Abs(filepath.Join(cache, "pkgcache.bin"))
		return aptOptions{"-o", "Dir::Cache::pkgcache=" + file}, func() {}, err
	}

	archive, err := run(ctx, "", "sh", "-c", `. /etc/os-release; apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' `+
		`'Created-By: Packages' 'Component: main' | sed -n "s/^$VERSION_CODENAME //p" | head -n 1`)
	if archive = strings.TrimSpace(archive); archive == "" {
		return nil, nil, fmt.Errorf("apt knows no archive of this machine's Debian release (%v)", err)
	}

	dir, err := os.MkdirTemp("", "weir-apt-")
	if err != nil {
		return nil, nil, err
	}

	closeAPT = func() { _ = os.RemoveAll(dir) }
	for _, option := range []string{"Dir::State=" + dir, "Dir::State::status=/dev/null", "Dir::Cache=" + dir, "Dir::Etc::sourcelist=" + dir + "/sources.list",
		"Dir::Etc::sourceparts=/dev/null", "APT::Sandbox::User=root", "Debug::NoLocking=1", "Acquire::Languages=none", "Dir::Cache::pkgcache=pkgcache.bin"} {
		apt = append(apt, "-o", option)
	}

	source := fmt.Sprintf("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s %s main\n", archive, release)
	err = errFirst(os.MkdirAll(filepath.Join(dir, "lists/partial"), 0o755), os.WriteFile(filepath.Join(dir, "sources.list"), []byte(source), 0o644))
	if err == nil {
		_, err = apt.run(ctx, "", "apt-get", "update", "-q")
	}

	if err != nil {
		closeAPT()
		return nil, nil, err
	}

	return apt, closeAPT, nil
}
