package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	licenceFile = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)([-._].*)?$`)
	// noticeFile matches the files that accompany a licence, but grant none by themselves.
	noticeFile = regexp.MustCompile(`(?i)^(notice|patents|copyright)([-._].*)?$`)
)

// component is a module, Go itself, or an embedded third-party file.
type component struct {
	root  string
	files map[string]bool // its licences and notices, relative to root
}

// componentsOf returns the components to which the packages belong, by name and version.
func componentsOf(packages []goPackage) (map[string]component, error) {
	components := map[string]component{}
	for _, p := range packages {
		name := p.Module.String()
		if _, known := components[name]; !known {
			components[name] = component{p.Root, map[string]bool{}}
		}
		if err := components[name].addFilesAbove(p.Dir); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}

		for _, path := range p.EmbedFiles {
			dir, file := filepath.Split(path)
			project, _, _ := strings.Cut(file, "-")
			if licence := project + "-LICENSE.txt"; filepath.Base(dir) == "vendor" && file != licence && file != "README.md" {
				components[file] = component{filepath.Join(p.Dir, dir), map[string]bool{licence: true}}
			}
		}
	}

	return components, nil
}

// addFilesAbove adds the licences and notices in packageDir and in its parents, up to the root. It
// fails if it finds no licence.
func (c component) addFilesAbove(packageDir string) error {
	dir, err := filepath.Rel(c.root, packageDir)
	if err != nil {
		return err
	}

	licensed := false
	for done := false; !done; done, dir = dir == ".", filepath.Dir(dir) {
		entries, err := os.ReadDir(filepath.Join(c.root, dir))
		if err != nil {
			return err
		}

		for _, e := range entries {
			if e.IsDir() || filepath.Ext(e.Name()) == ".go" {
				continue
			}
			if isLicence := licenceFile.MatchString(e.Name()); isLicence || noticeFile.MatchString(e.Name()) {
				c.files[filepath.Join(dir, e.Name())] = true
				licensed = licensed || isLicence
			}
		}
	}

	if !licensed {
		return fmt.Errorf("no licence file covers %s", packageDir)
	}
	return nil
}
