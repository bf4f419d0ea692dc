package admin

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

//go:embed openapi.json
var openapiDocument []byte

// describeAPI returns the OpenAPI document that the query parameter results selects.
func describeAPI(results string) ([]byte, error) {
	switch results {
	case "":
		return openapiDocument, nil
	case "direct":
		return directDocument()
	}
	return nil, fmt.Errorf("%w: query parameter results is %.200q, want direct", api.ErrInvalid, results)
}

// directDocument returns the document without jobs and event streams. OpenAPI cannot say that a request's header selects those
// responses, so a client generated from the whole document has a union of three types as the result of each long call.
var directDocument = sync.OnceValues(func() ([]byte, error) {
	type object = map[string]any
	var document object
	if err := json.Unmarshal(openapiDocument, &document); err != nil {
		return nil, err
	}
	isPrefer := func(parameter any) bool { return parameter.(object)["name"] == "Prefer" }
	for _, path := range document["paths"].(object) {
		for _, method := range path.(object) {
			operation := method.(object)
			responses := operation["responses"].(object)
			if parameters, _ := operation["parameters"].([]any); slices.ContainsFunc(parameters, isPrefer) {
				operation["parameters"] = slices.DeleteFunc(parameters, isPrefer)
				delete(responses, "202")
			}
			for _, response := range responses {
				content, _ := response.(object)["content"].(object)
				delete(content, "text/event-stream")
			}
		}
	}
	return json.Marshal(document)
})
