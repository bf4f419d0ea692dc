package volumes

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
)

func TestActivityLogAcrossARestart(t *testing.T) {
	noon := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	at := func(seconds int) time.Time { return noon.Add(time.Duration(seconds) * time.Second) }
	log := new(activityLog)
	record := func(seconds int, opened int64, reading groupReading) {
		clock := func() time.Time { return at(seconds) }
		log.record(clock, func() map[counters]groupReading { return map[counters]groupReading{{"main", opened}: reading} })
	}

	log.start(noon, nil)
	record(10, 1, groupReading{1000, 100, 3 * time.Second})
	record(20, 1, groupReading{1500, 100, time.Second})
	record(70, 2, groupReading{2000, 7, 0}) // the group was reopened
	saved := log.day()
	log = new(activityLog)
	log.start(at(600), saved)
	record(610, 3, groupReading{40, 4, 0})

	var fixture []api.TrafficMinute
	if err := durable.ReadJSON("testdata/"+activityFile, trafficFileBytes, &fixture); err != nil {
		t.Fatal(err)
	}
	if got := log.day(); !slices.Equal(got, fixture) {
		t.Errorf("got %+v, want %+v", got, fixture)
	}

	record(24*3600+300, 3, groupReading{40, 4, 0})
	if got := log.day(); len(got) != 2 || !got[0].Start.Equal(at(600)) {
		t.Errorf("a day later: %+v", got)
	}

	record(900, 3, groupReading{40, 4, 0})
	if got := log.day(); len(got) != 2 || !got[1].Start.Equal(at(900)) || got[1].Seconds != 0 {
		t.Errorf("after the clock was set back: %+v", got)
	}
}

func TestActivityLogDropsADamagedDate(t *testing.T) {
	noon := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	saved := []api.TrafficMinute{{Start: noon.AddDate(1000, 0, 0)}, {Start: noon}, {Start: noon.Add(time.Minute)}, {Start: noon.Add(2 * time.Minute)}}
	now := noon.Add(time.Hour)
	log := new(activityLog)
	log.start(now, saved)
	if got := log.day(); len(got) != 1 || !got[0].Start.Equal(now) {
		t.Errorf("the minutes are %+v", got)
	}
}
