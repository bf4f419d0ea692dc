package meta

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestSpecification holds the tables of docs/dev/formats/meta.md against the code.
func TestSpecification(t *testing.T) {
	b, err := os.ReadFile("../../docs/dev/formats/meta.md")
	if err != nil {
		t.Fatal(err)
	}

	text := string(b)
	has := func(row string) {
		t.Helper()
		if !strings.Contains(text, "\n"+row) {
			t.Errorf("docs/dev/formats/meta.md has no row that begins with %q", row)
		}
	}

	kinds := 0
	for k := range Kind(255) {
		if cmd := newCommand(k); cmd != nil {
			kinds++
			has(fmt.Sprintf("| %d | %s |", k, reflect.TypeOf(cmd).Elem().Name()))
		}
	}

	records := map[int]string{
		recordLeafKey:        "leaf key",
		recordMachine:        "machine",
		recordPlans:          "plans",
		recordPlanDocument:   "plan document",
		recordBallot:         "ballot",
		recordMachineEntry:   "machine record",
		recordHostEntry:      "host record",
		recordPreference:     "preference",
		recordJournal:        "journal",
		recordDefaultJournal: "default journal",
		recordAssembled:      "assembled points",
		recordMinimum:        "minimum retention",
		recordRefusal:        "refusal",
		recordDefaults:       "defaults",
		recordCluster:        "cluster",
		recordNode:           "node",
		recordGroup:          "group",
		recordPoint:          "point",
		recordDisk:           "disk",
		recordEnd:            "end",
		recordPin:            "pin",
		recordRule:           "rule",
		recordToken:          "token",
		recordAutopilot:      "autopilot",
		recordBucket:         "bucket",
		recordObject:         "object",
		recordQuota:          "quota",
		recordDelta:          "delta",
		recordDeleted:        "deleted group",
		recordRoster:         "roster",
		recordOwners:         "owners",
		recordLastOwner:      "last owner",
		recordUpgrade:        "upgrade",
		recordOrigin:         "origin",
		recordShift:          "shift",
		recordLock:           "lock",
		recordMinuteRule:     "minute rule",
	}

	for typ, name := range records {
		has(fmt.Sprintf("| %d | %s |", typ, name))
	}

	constants := map[string]int{
		"MaxMachineBytes": MaxMachineBytes, "MaxMachineVersions": MaxMachineVersions, "MaxPlanDocuments": MaxPlanDocuments, "MaxDocumentBytes": MaxDocumentBytes,
		"Version": Version, "MaxNodes": MaxNodes, "MaxDisks": MaxDisks, "MaxPins": MaxPins, "MaxTokens": MaxTokens, "MaxTextBytes": MaxTextBytes,
		"MaxCommitBytes": MaxCommitBytes, "MaxListItems": MaxListItems, "deletionsMax": deletionsMax, "MaxObjectNumber": MaxObjectNumber, "bansMax": bansMax,
		"MaxInventoryBytes": MaxInventoryBytes, "MaxHosts": MaxHosts, "MaxBallots": MaxBallots, "MaxLockDays": MaxLockDays, "MaxKeys": MaxKeys, "MaxFormer": MaxFormer,
	}

	for name, value := range constants {
		has(fmt.Sprintf("| `%s` | %d |", name, value))
	}

	if snapshotMagic != "WEIRMETA\x01" {
		t.Errorf("magic is %q, the specification says otherwise", snapshotMagic)
	}

	want := kinds + len(records) + len(constants) + 1 // and the magic value
	if rows := strings.Count(text, "\n| ") - strings.Count(text, "\n| kind") - strings.Count(text, "\n| type") - strings.Count(text, "\n| name"); rows != want {
		t.Errorf("%d rows in the tables, want %d", rows, want)
	}
}
