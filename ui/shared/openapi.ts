// Reads openapi.json, for the API page and the command palette.

export interface Schema {
  type?: string | string[];
  description?: string;
  const?: string;
  enum?: unknown[];
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
  anyOf?: Schema[];
  allOf?: Schema[];
  oneOf?: Schema[];
}

export interface Member {
  name: string;
  in?: string;
  required?: boolean;
  description?: string;
  schema: Schema;
}

type Content = Record<string, { schema?: Schema } | undefined>;

interface Described {
  operationId: string;
  summary: string;
  description?: string;
  tags: string[];
  'x-command'?: string;
  'x-scope'?: string;
  parameters?: (Member | { $ref: string })[];
  requestBody?: { content: Content };
  responses: Record<string, { content?: Content }>;
}

export interface Route extends Described {
  method: string;
  path: string;
  /** Its parameters and the members of its body. */
  fields: Member[];
}

export interface Description {
  info: { description: string };
  paths: Record<string, Record<string, Described>>;
  components: { parameters: Record<string, Member>; schemas: Record<string, Schema> };
}

/** The members of an object, or of the objects in an array. */
export function membersOf(schema?: Schema): Member[] {
  if (!schema) return [];
  if (schema.items) return membersOf(schema.items);

  const own = Object.entries(schema.properties ?? {}).map(([name, member]) => ({
    name,
    schema: member,
    description: member.description,
    required: schema.required?.includes(name),
  }));
  return [...own, ...(schema.anyOf ?? schema.allOf ?? []).flatMap(membersOf)];
}

export function routesOf({ paths, components }: Description): Route[] {
  const resolve = (parameter: Member | { $ref: string }): Member =>
    '$ref' in parameter ? components.parameters[parameter.$ref.replace(/.*\//, '')] : parameter;

  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => {
      const parameters = (operation.parameters ?? []).map(resolve);
      const body = membersOf(operation.requestBody?.content['application/json']?.schema).map((member) => ({
        ...member,
        in: 'body',
      }));
      const fields = [
        ...parameters.filter((it) => it.in === 'path'),
        ...body,
        ...parameters.filter((it) => it.in !== 'path'),
      ];
      return { ...operation, method: method.toUpperCase(), path, fields };
    }),
  );
}
