"""Prints the SDK's messages as JSON: {message: {number: [name, type, is_repeated]}}."""
import json

from google.cloud import pubsub_v1
from google.iam.v1 import iam_policy_pb2
from google.protobuf.descriptor_pb2 import FieldDescriptorProto
from google.pubsub_v1 import types as pubsub_v1_types

messages = {}


def add(message):
    fields = messages[message.name] = {}
    for f in message.fields:
        kind = f.message_type.name if f.message_type else FieldDescriptorProto.Type.Name(f.type).removeprefix("TYPE_").lower()
        fields[f.number] = [f.name, kind, f.is_repeated]
        if f.message_type and kind not in messages:
            add(f.message_type)


for descriptor in pubsub_v1.types.Topic.pb().DESCRIPTOR.file.message_types_by_name.values():
    add(descriptor)
add(pubsub_v1_types.ListSchemasRequest.pb().DESCRIPTOR)
add(iam_policy_pb2.GetIamPolicyRequest.DESCRIPTOR)
add(iam_policy_pb2.SetIamPolicyRequest.DESCRIPTOR)
print(json.dumps(messages))
