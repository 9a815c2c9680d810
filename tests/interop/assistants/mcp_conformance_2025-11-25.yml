# The checks of the conformance suite that fail or warn for MCP 2025-11-25, each with its reason. See mcp_clients.py.
server:
  # Each calls a tool that only the suite's sample server has, such as test_simple_text. The clients in mcp_clients.py get text and
  # errors from our tools; these give no other content, and report no progress.
  - tools-call-simple-text
  - tools-call-image
  - tools-call-audio
  - tools-call-embedded-resource
  - tools-call-mixed-content
  - tools-call-error
  - tools-call-with-progress

  # The same, for tools that ask the client something. Ours never do: the client's answer is no approval by a person.
  - tools-call-sampling
  - tools-call-elicitation
  - elicitation-sep1034-defaults
  - elicitation-sep1330-enums

  # The server declares no capability but tools, so it answers "method not found" for resources, prompts, completion and logging.
  - resources-list
  - resources-read-text
  - resources-read-binary
  - resources-templates-read
  - resources-subscribe
  - resources-unsubscribe
  - prompts-list
  - prompts-get-simple
  - prompts-get-with-args
  - prompts-get-embedded-resource
  - prompts-get-with-image
  - completion-complete
  - logging-set-level
  - tools-call-with-logging

  # A warning that the server gives no session id. Sessions are optional, and without them any node can answer.
  - server-sse-multiple-streams:server-sse-multiple-streams-session

  # Not scored by the suite: the same warning, and a scenario that needs the sample tool json_schema_2020_12_tool.
  - server-sse-polling
  - json-schema-2020-12
