package proto

// APILevel says which rules a node has. Level 2 is that of release 1.12.0, which adds the verbs COMMIT, LIST,
// FOLLOW, REGISTER, DRAIN, WATCHERS and REPORT. A node tells its level in the response to a SELF with
// Request.Full. Earlier releases tell none.
const APILevel = 2
