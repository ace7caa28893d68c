package conn_test

import _ "github.com/ha/doozer/client" // calls SetRefusals, which the tests of this package need too
