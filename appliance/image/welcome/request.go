package welcome

import (
	"bytes"
	"encoding/json"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/textfile"
)

// parseSetupRequest reads the JSON of a set-up, which people write by hand or with PowerShell.
// PowerShell adds a byte order mark, and turns a list of one value into that value.
func parseSetupRequest(body []byte) (api.SetupRequest, error) {
	var in struct {
		api.SetupRequest
		Cards oneOrMore[struct {
			api.NetworkCard
			DNS oneOrMore[string] `json:"dns"`
		}] `json:"cards"`
		TimeServers oneOrMore[string] `json:"time_servers"`
	}

	if err := decodeKnownFields(textfile.Decode(body), &in); err != nil {
		return api.SetupRequest{}, err
	}

	request := in.SetupRequest
	request.TimeServers = in.TimeServers

	for _, given := range in.Cards {
		card := given.NetworkCard
		card.DNS = given.DNS
		request.Cards = append(request.Cards, card)
	}

	return request, nil
}

// oneOrMore is a list that also accepts a single value.
type oneOrMore[T any] []T

// UnmarshalJSON implements json.Unmarshaler.
func (list *oneOrMore[T]) UnmarshalJSON(text []byte) error {
	if text[0] != '[' && string(text) != "null" {
		text = []byte("[" + string(text) + "]")
	}
	return decodeKnownFields(text, (*[]T)(list))
}

func decodeKnownFields[T any](text []byte, into *T) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder.Decode(into)
}
