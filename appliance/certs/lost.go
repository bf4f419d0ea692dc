package certs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// lostFile lists the clusters that the cluster of a gateway's certificate replaces, one UUID per
// line.
const lostFile = "lost-clusters"

// SaveLostClusters durably records in dir that an operator has declared the clusters lost.
func SaveLostClusters(files durable.Files, dir string, lost []ident.ClusterID) error {
	var text []byte
	for _, id := range lost {
		text = fmt.Appendln(text, id.UUID)
	}
	return files.Replace(filepath.Join(dir, lostFile), text)
}

// LostClusters returns the clusters that SaveLostClusters has stored. It skips damaged lines.
func LostClusters(dir string) (lost []ident.ClusterID, err error) {
	text, err := os.ReadFile(filepath.Join(dir, lostFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.FieldsSeq(string(text)) {
		if id, err := ident.ParseUUID(line); err == nil {
			lost = append(lost, ident.ClusterID{UUID: id})
		}
	}
	return lost, err
}
