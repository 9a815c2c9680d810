# The checks of the conformance suite that fail or warn for MCP 2026-07-28, each with its reason. See mcp_clients.py.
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
  - input-required-result-basic-elicitation
  - input-required-result-basic-sampling
  - input-required-result-basic-list-roots
  - input-required-result-request-state
  - input-required-result-multiple-input-requests
  - input-required-result-multi-round
  - input-required-result-missing-input-response
  - input-required-result-result-type
  - input-required-result-tampered-state
  - input-required-result-capability-check
  - input-required-result-ignore-extra-params

  # These four checks need the sample tools test_missing_capability, test_streaming_elicitation and test_logging_tool. The other
  # checks of the scenario pass.
  - server-stateless:sep-2575-server-rejects-undeclared-capability
  - server-stateless:sep-2575-missing-capability-http-400
  - server-stateless:sep-2575-http-server-no-independent-requests-on-stream
  - server-stateless:sep-2575-server-no-log-without-loglevel

  # The server declares no capability but tools, so it answers "method not found" for resources, prompts and completion. The caching
  # hints of tools/list pass.
  - resources-list
  - resources-read-text
  - resources-read-binary
  - resources-templates-read
  - sep-2164-resource-not-found
  - prompts-list
  - prompts-get-simple
  - prompts-get-with-args
  - prompts-get-embedded-resource
  - prompts-get-with-image
  - input-required-result-non-tool-request
  - completion-complete
  - caching:sep-2549-prompts-list-caching-hints
  - caching:sep-2549-resources-list-caching-hints
  - caching:sep-2549-resources-templates-list-caching-hints

  # Not scored by the suite: the extension for tasks, which the server does not declare.
  - tasks-lifecycle
  - tasks-capability-negotiation
  - tasks-wire-fields
  - tasks-request-state-removal
  - tasks-mrtr-input
  - tasks-request-headers
  - tasks-dispatch-and-envelope
  - tasks-required-task-error
  - tasks-mrtr-composition

  # Not scored by the suite: these need the sample tool json_schema_2020_12_tool, and a tool with x-mcp-header annotations.
  - json-schema-2020-12
  - http-custom-header-server-validation
