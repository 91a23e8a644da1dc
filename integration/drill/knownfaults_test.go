//go:build integration

package drill_test

// An ingredient is a part of a history with which the product is known to break a rule. The drill leaves these out, and nothing else.
// To mend a fault, first see it fail with `make drill WITH=NAME`, and then delete its ingredient.
type ingredient string

const ()

// knownFaults describes what fails with each ingredient.
var knownFaults = map[ingredient]string{}
