package main

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// document is an SPDX document (SPDX specification 2.3, chapters 6, 7 and 11).
type document struct {
	Version       string         `json:"spdxVersion"`
	License       string         `json:"dataLicense"`
	ID            string         `json:"SPDXID"`
	Name          string         `json:"name"`
	Namespace     string         `json:"documentNamespace"`
	Creation      creation       `json:"creationInfo"`
	Packages      []software     `json:"packages"`
	Relationships []relationship `json:"relationships"`
}

type creation struct {
	Created  string   `json:"created"`
	Creators []string `json:"creators"`
}

// software is one package of the document.
type software struct {
	Name      string     `json:"name"`
	ID        string     `json:"SPDXID"`
	Version   string     `json:"versionInfo,omitempty"`
	Source    string     `json:"sourceInfo,omitempty"`
	Download  string     `json:"downloadLocation"`
	Analyzed  bool       `json:"filesAnalyzed"`
	Concluded string     `json:"licenseConcluded"`
	Declared  string     `json:"licenseDeclared"`
	Copyright string     `json:"copyrightText"`
	Refs      []external `json:"externalRefs,omitempty"`
}

type external struct {
	Category string `json:"referenceCategory"`
	Type     string `json:"referenceType"`
	Locator  string `json:"referenceLocator"`
}

type relationship struct {
	From string `json:"spdxElementId"`
	Kind string `json:"relationshipType"`
	To   string `json:"relatedSpdxElement"`
}

const none = "NOASSERTION"

var notID = regexp.MustCompile(`[^A-Za-z0-9.-]+`)

func packageOf(kind, name, version, locator string) software {
	return software{
		Name:      name,
		ID:        "SPDXRef-" + kind + "-" + notID.ReplaceAllString(name+"-"+version, "-"),
		Version:   version,
		Download:  none,
		Concluded: none,
		Declared:  none,
		Copyright: none,
		Refs:      []external{{"PACKAGE-MANAGER", "purl", locator}},
	}
}

// sbom writes the software bill of materials.
func (in *inputs) sbom() error {
	packages, err := in.modules()
	if err != nil {
		return err
	}

	debian, err := in.debian()
	if err != nil {
		return err
	}

	packages = append(packages, debian...)
	slices.SortFunc(packages, func(a, b software) int { return cmp.Compare(a.ID, b.ID) })

	root := software{
		Name:      "weir-appliance",
		ID:        "SPDXRef-appliance",
		Version:   in.version,
		Download:  none,
		Concluded: none,
		Declared:  none,
		Copyright: none,
	}

	d := document{
		Version:       "SPDX-2.3",
		License:       "CC0-1.0",
		ID:            "SPDXRef-DOCUMENT",
		Name:          "weir-appliance-" + in.version,
		Creation:      creation{in.time.Format(time.RFC3339), []string{"Tool: weir-artifact"}},
		Packages:      append([]software{root}, packages...),
		Relationships: []relationship{{"SPDXRef-DOCUMENT", "DESCRIBES", root.ID}},
	}

	for _, p := range packages {
		d.Relationships = append(d.Relationships, relationship{root.ID, "CONTAINS", p.ID})
	}

	content, err := json.Marshal(d.Packages)
	if err != nil {
		return err
	}

	d.Namespace = fmt.Sprintf("https://github.com/weirstor/weir/spdx/%s-%x", in.version, sha256.Sum256(content))
	b, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(in.out, append(b, '\n'), 0o644)
}

// modules returns the Go modules from which the binary was built.
func (in *inputs) modules() ([]software, error) {
	info, err := buildinfo.ReadFile(in.binary)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.binary, err)
	}

	out := []software{
		packageOf("go", "stdlib", strings.TrimPrefix(info.GoVersion, "go"), "pkg:golang/stdlib@"+strings.TrimPrefix(info.GoVersion, "go")),
		packageOf("go", info.Main.Path, in.version, "pkg:golang/"+info.Main.Path+"@"+in.version),
	}

	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		out = append(out, packageOf("go", m.Path, m.Version, "pkg:golang/"+m.Path+"@"+m.Version))
	}

	return out, nil
}

// debian returns the Debian packages in the root file system.
func (in *inputs) debian() ([]software, error) {
	if in.packages == "" {
		return nil, nil
	}

	b, err := os.ReadFile(in.packages)
	if err != nil {
		return nil, err
	}

	var out []software
	s := bufio.NewScanner(bytes.NewReader(b))
	for s.Scan() {
		field := strings.Split(s.Text(), "\t")
		if len(field) != 4 {
			return nil, fmt.Errorf("%s: %q has %d fields, want 4", in.packages, s.Text(), len(field))
		}
		p := packageOf("deb", field[0], field[1], fmt.Sprintf("pkg:deb/debian/%s@%s?arch=%s", field[0], strings.ReplaceAll(field[1], "+", "%2B"), field[2]))
		p.Source = "source package " + field[3]
		out = append(out, p)
	}

	return out, s.Err()
}
