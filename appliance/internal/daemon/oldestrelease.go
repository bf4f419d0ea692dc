package daemon

// OldestRelease is the oldest release that can open everything that this build stores. It does not
// depend on what a data directory holds at the moment, because a background task may store a newer
// format between the choice of a rollback and the restart.
//
// It is the previous release, to which an appliance returns by itself if an update fails its trial.
// TestDowngrade goes back to it.
const OldestRelease = "0.8.0"
