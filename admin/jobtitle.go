package admin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// operationNames has the words for the long calls whose IDs are not plain English.
var operationNames = map[string]string{
	"addSeed":          "add a seed",
	"assembleSnapshot": "assemble a point",
	"cutoverPlan":      "planned move",
	"cutoverVolumes":   "planned move",
	"diffVolume":       "compare two points",
	"exportSnapshot":   "export a point",
	"failoverGroups":   "failover",
	"failoverPlan":     "failover",
	"fillClone":        "fill a clone",
	"findFile":         "find a file",
	"finishMove":       "finish a move",
	"importVolume":     "import",
	"moveVolume":       "move a volume",
	"recordTrace":      "record a trace",
	"repairDisk":       "repair a standby disk",
	"repairVolume":     "repair",
	"restoreMachine":   "restore",
	"stopRun":          "stop a drill",
	"verifyDisk":       "verify a standby disk",
	"verifyPair":       "verify the pair",
	"waitVolume":       "wait for replication",
}

// jobTitle describes a job to a person by its operation, its subject and its parameters.
func jobTitle(r *route, req *request, st api.Status) string {
	words := []string{cmp.Or(operationNames[r.ID], r.ID)}
	for _, p := range r.Params {
		label := strings.ReplaceAll(p.Name, "_", " ")
		switch value := cmp.Or(req.Path[p.Name], req.Query.Get(p.Name)); value {
		case "", "false":
		case "true":
			words = append(words, label)
		default:
			values := []string{value}
			if all := req.Query[p.Name]; len(all) > 1 {
				values = slices.Clone(all)
			}

			for i := range values {
				if p.Name == "group" {
					values[i] = st.TitleOf(values[i])
				}
				values[i] = knownName(st, values[i])
			}
			words = append(words, label+" "+api.ShortList(values, 4))
		}
	}

	return strings.Join(words, ", ")
}

// knownName returns the name of the group, machine, volume or disk that has an ID. It returns any
// other value unchanged.
func knownName(st api.Status, id string) string {
	if i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return g.ID == id }); i >= 0 {
		return cmp.Or(st.Groups[i].Title(), id)
	}
	if i := slices.IndexFunc(st.Volumes, func(v api.Volume) bool { return v.ID == id }); i >= 0 {
		return st.Volumes[i].Name
	}
	if i := slices.IndexFunc(st.Disks, func(d api.Disk) bool { return d.ID == id }); i >= 0 {
		return st.Disks[i].Place
	}
	return id
}
