// Package recipe composes the steps that one host runs for one or several volumes. The command line
// and the pages both show its results.
//
// A daemon describes each volume for every kind of host, as an [api.AttachRecipe]. A [Recipe] joins
// those descriptions for one [Kind] of host and one [Task], and has the steps that the volumes share
// only once.
//
//  1. Describe the volumes: [OfServed], [OfHostSteps], or a [Volume] with an [api.AttachSteps].
//  2. Compose: [Usual] for the protocol in use, [For] for a kind that the user has chosen, or [All]
//     for a page, which folds the other kinds.
//  3. Show the result with render.Recipes or the template "recipes". Output that must stay short
//     prints [Command] instead.
//
// The package only builds text. Package hostconfig writes the commands for each volume.
package recipe
