package admin

import (
	_ "embed"
	"encoding/json"
	"errors"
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

// directDocument returns the document without jobs and event streams. OpenAPI cannot say that a
// request's header selects those responses, so a client generated from the whole document has a
// union of three types as the result of each long call.
var directDocument = sync.OnceValues(func() ([]byte, error) {
	var document jsonObject
	if err := json.Unmarshal(openapiDocument, &document); err != nil {
		return nil, err
	}

	err := editMember(document, "paths", func(paths *map[string]map[string]jsonObject) (err error) {
		for _, path := range *paths {
			for _, operation := range path {
				operationErr := makeDirect(operation)
				err = errors.Join(err, operationErr)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(document)
})

// makeDirect removes the header Prefer from an operation, and the responses with a job or an event
// stream.
func makeDirect(operation jsonObject) error {
	isPrefer := func(parameter jsonObject) bool { return string(parameter["name"]) == `"Prefer"` }
	startsJob := false
	err := editMember(operation, "parameters", func(parameters *[]jsonObject) error {
		startsJob = slices.ContainsFunc(*parameters, isPrefer)
		*parameters = slices.DeleteFunc(*parameters, isPrefer)
		return nil
	})
	if err != nil {
		return err
	}

	removeStream := func(content *jsonObject) error {
		delete(*content, "text/event-stream")
		return nil
	}

	return editMember(operation, "responses", func(responses *map[string]jsonObject) (err error) {
		if startsJob {
			delete(*responses, "202")
		}
		for _, response := range *responses {
			responseErr := editMember(response, "content", removeStream)
			err = errors.Join(err, responseErr)
		}
		return err
	})
}

type jsonObject map[string]json.RawMessage

// editMember decodes a member of o if it exists, calls edit, and stores the result.
func editMember[T any](o jsonObject, name string, edit func(*T) error) (err error) {
	if o[name] == nil {
		return nil
	}

	var member T
	if err := json.Unmarshal(o[name], &member); err != nil {
		return err
	}
	if err := edit(&member); err != nil {
		return err
	}

	o[name], err = json.Marshal(member)
	return err
}
