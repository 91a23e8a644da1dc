package catalog

// These test helpers also serve the tests that import packages below recovery.
var (
	FetchMoved = fetchMoved
	Summarize  = summarize
)

const FirstWindow = firstWindow
