package proto

// Transfer is the old and the new path of a file that is copied or moved. The value of an EXPOSURE request
// is a list of them, as JSON.
type Transfer struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// MaxTransfers is how many files one EXPOSURE request can ask about.
const MaxTransfers = 100
