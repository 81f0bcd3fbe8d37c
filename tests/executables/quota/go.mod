module example.com/quota

go 1.27.0

// This release has the bug that the program provokes.
require google.golang.org/grpc v1.0.4

require (
	github.com/golang/protobuf v1.5.4 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/oauth2 v0.38.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)
