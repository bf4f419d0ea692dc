package raftdisk

import (
	"fmt"

	"go.etcd.io/bbolt"
)

// checkFreelist returns an error if the database of the segment table lists a page as free that is
// invalid, repeated or the root of a bucket. Reads do not use that list, so the first write would
// panic or overwrite data. The caller must use guarded; bbolt's own check is no alternative,
// because it panics on another goroutine.
func checkFreelist(path string) error {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true})
	if err != nil {
		return nil // opening the log reports it
	}
	defer db.Close()

	return db.View(func(tx *bbolt.Tx) error {
		used := map[int]bool{
			0:                                true,
			1:                                true,
			int(tx.Cursor().Bucket().Root()): true,
		} // the first two are the meta pages

		_ = tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			used[int(b.Root())] = true
			return nil
		})

		valid := 0
		for id := range int(tx.Size()) / db.Info().PageSize {
			if page, err := tx.Page(id); err == nil && page.Type == "free" && !used[id] {
				valid++
			}
		}

		if listed := db.Stats().FreePageN; valid != listed {
			return fmt.Errorf("only %d of the %d entries in the list of free pages are valid", valid, listed)
		}
		return nil
	})
}
