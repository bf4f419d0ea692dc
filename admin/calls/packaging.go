package calls

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// How changes are classified and packaged.
var (
	ExplainVolume = declare[ExplainVolumeIn, api.Explanation]("explainVolume", "GET /volumes/{volume}/explain", Spec{
		Summary: "How a range of a volume, or of VOLUME@POINT, is classified and sent, and what the point changed",
	})

	ListTopFiles = declare[ListTopFilesIn, api.TopFiles]("listTopFiles", "GET /volumes/{volume}/topfiles", Spec{
		Summary: "Which files of a volume cost the most bytes on the wire",
		Role:    Operator,
	})

	GetPackaging = declare[OfVolume, api.Packaging]("getPackaging", "GET /volumes/{volume}/packaging", Spec{
		Summary: "How changes of a volume are packaged",
	})

	SetPackaging = declare[ToVolume[api.Packaging], api.Packaging]("setPackaging", "PUT /volumes/{volume}/packaging", Spec{
		Summary: "Set how much processor time packaging spends to send fewer bytes, from the next epoch on",
		State:   whole(GetPackaging),
	})

	ListDecisions = declare[ListDecisionsIn, api.DecisionList]("listDecisions", "GET /volumes/{volume}/decisions", Spec{
		Summary: "Show the latest packaging decisions for chunks of a volume, with their reasons",
	})

	RecordTrace = declare[RecordTraceIn, api.TraceRecorded]("recordTrace", "POST /trace", Spec{
		Summary: "Record the decisions of packaging into a file on the gateway: numbers only, no content",
		Long:    true,
	})
)

// ExplainVolumeIn is the input of ExplainVolume.
type ExplainVolumeIn struct {
	Volume string `path:"volume"`
	Part
}

// ListTopFilesIn is the input of ListTopFiles.
type ListTopFilesIn struct {
	Volume string `path:"volume"`
	Limit  int    `query:"limit" max:"65536" default:"20" doc:"files to list"`
}

// ListDecisionsIn is the input of ListDecisions.
type ListDecisionsIn struct {
	Volume string `path:"volume"`
	Limit  int    `query:"limit" max:"4096" default:"100" doc:"decisions to list"`
	Part
}

// RecordTraceIn is the input of RecordTrace.
type RecordTraceIn struct {
	For   time.Duration `query:"seconds" doc:"how long; 60 when absent"`
	Bytes int64         `query:"bytes" doc:"largest size of the file; 16 MiB when absent"`
}
